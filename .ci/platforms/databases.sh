# Tests the newest PostgreSQL, and with DEPTH=long what providers do to a database under load: an upgrade with
# pg_upgrade, a move by logical replication, few rights behind a pooler, suspension, and switchovers of Patroni.

stage_databases() {
  from_conda postgres18 postgresql=18 || return
  # The tests start it as another user.
  chmod a+rx "$scratch"
  POSTGRES_BIN=$scratch/postgres18/bin \
    run 5m "${deno[@]}" task test --no-check devts/postgres/{backend,schema,schema_dump}_test.ts
  if [[ $DEPTH == gate ]]; then
    skipped_runs+=", the features on PostgreSQL 18, the scenarios of providers"
    return
  fi

  from_conda postgres17 postgresql=17 && from_conda etcd etcd=3 || return
  run 2m apt-get update
  DEBIAN_FRONTEND=noninteractive run 5m apt-get install --yes --no-install-recommends --no-upgrade \
    haproxy nats-server patroni pgbouncer python3-etcd
  POSTGRES_BIN=$scratch/postgres18/bin \
    run 10m "${deno[@]}" task test --no-check devts/postgres/{features,outbox,roles}_test.ts
  OLD_POSTGRES_BIN=$scratch/postgres17/bin NEW_POSTGRES_BIN=$scratch/postgres18/bin ETCD=$scratch/etcd/bin/etcd \
    run 20m "${deno[@]}" task test --no-check tests/platforms/databases_test.ts
}
