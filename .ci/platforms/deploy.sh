# Tests the files in examples/deploy, only with DEPTH=long. Docker Compose, systemd-analyze and the control plane of
# Kubernetes read them. bubblewrap follows each Dockerfile, and runs its result as those files say: as PID 1, without
# root, on a read-only file system. No Docker engine, kubelet or systemd runs. The stage needs root.

stage_deploy() {
  if [[ $DEPTH == gate ]]; then
    skipped_runs+=", the deploy files"
    return
  fi
  local PATH=$PATH
  build_package && from_conda postgres18 postgresql=18 || return
  from_conda orchestrators docker-compose etcd=3 kubernetes-server=1.34 kubernetes-client=1.34 || return
  # The tests start PostgreSQL as another user.
  chmod a+rx "$scratch"
  run 2m npm install --prefix "$scratch/bun" --ignore-scripts @oven/bun-linux-x64@1.5.0
  run 2m apt-get update
  DEBIAN_FRONTEND=noninteractive \
    run 5m apt-get install --yes --no-install-recommends --no-upgrade bubblewrap curl iproute2 openssl systemd
  ORCHESTRATORS_BIN=$scratch/orchestrators/bin POSTGRES_BIN=$scratch/postgres18/bin \
    NODE_PROGRAM=$scratch/26/bin/node BUN_PROGRAM=$scratch/bun/node_modules/@oven/bun-linux-x64/bin/bun \
    run 30m "${deno[@]}" task test --no-check tests/platforms/deploy_test.ts
}
