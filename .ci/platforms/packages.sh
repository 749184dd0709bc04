# Installs devts with npm, pnpm and Yarn on Node.js, and with Deno from a local replacement of JSR.
# Each project runs the README's program, the command line, backups and a cluster of two. The gate has only npm.
# The stage also checks the files of the hosted CI with actionlint.

stage_packages() {
  local PATH=$PATH setups=npm
  # Each project gets a network namespace.
  command -v ip >/dev/null || run 5m sh -c 'apt-get update && apt-get install --yes --no-install-recommends iproute2'
  build_package && from_conda actionlint actionlint=1.7 || return
  PATH=$scratch/actionlint/bin:$PATH
  run 1m actionlint
  if [[ $DEPTH == gate ]]; then
    skipped_runs+=", pnpm, Yarn and the replacement of JSR"
  else
    run 5m npm install --prefix "$scratch/managers" --ignore-scripts pnpm@12.32.0 @yarnpkg/cli-dist@4.19.0
    PATH=$scratch/managers/node_modules/.bin:$PATH
    setups+=,pnpm,yarn,jsr
  fi
  SETUPS=$setups run 20m "${deno[@]}" task test --no-check tests/platforms/smoke_test.ts
}
