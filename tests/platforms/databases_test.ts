/** Disturbs a database as providers do, under load and without a restart of the servers. The first two tests follow the runbook. */
import { assert, assertEquals } from "@std/assert";
import { setTimeout as sleep } from "node:timers/promises";
import { sql } from "../../devts/postgres/_server.ts";
import { ROOT } from "../../tools/members.ts";
import {
  administer,
  NEW_BIN,
  OLD_BIN,
  Provider,
  urlOf,
} from "./databases/_provider.ts";
import { openShop } from "./databases/_shop.ts";

const RUNBOOK = await Deno.readTextFile(
  new URL("docs/runbooks/database.md", ROOT),
);
/** Length of an outage after which all heartbeats have expired, in ms. */
const LONG_OUTAGE = 12_000;

/** Returns the scripts in a section of the runbook. */
function scriptsOf(heading: string): string[] {
  const section = RUNBOOK.split("\n## ").find((it) => it.startsWith(heading));
  assert(section, `The runbook has no section "${heading}"`);
  return [...section.matchAll(/```sh\n(.*?)```/gs)].map(([, code = ""]) =>
    code
  );
}

async function majorVersionAt(port: number): Promise<number> {
  const [row] = await sql(urlOf(port, "app"), "show server_version");
  return parseInt(String(row?.server_version));
}

Deno.test("a major upgrade with pg_upgrade", async () => {
  await using provider = new Provider();
  const old = await provider.database(OLD_BIN);
  const next = await provider.initialize(NEW_BIN, old.port);
  const before = await majorVersionAt(old.port);
  await using shop = await openShop(urlOf(old.port, "app"));
  await provider.shell(scriptsOf("Upgrade in place").join(""), {
    ...{ OLD_BIN, NEW_BIN, OLD_DATA: old.data, NEW_DATA: next.data },
    ...{ PGUSER: "admin", PGHOST: "127.0.0.1", PGPORT: `${old.port}` },
  });
  assertEquals(await majorVersionAt(old.port), before + 1);
  await shop.audit();
});

Deno.test("a move to the next version by logical replication", async () => {
  await using provider = new Provider();
  const old = await provider.database(OLD_BIN, "wal_level = logical");
  const next = await provider.database(
    NEW_BIN,
    "wal_retrieve_retry_interval = 100",
  );
  const endpoint = await provider.endpoint(old.port);
  await using shop = await openShop(urlOf(endpoint.port, "app"));
  const urls = {
    OLD: urlOf(old.port, "admin"),
    NEW: urlOf(next.port, "admin"),
  };
  const steps = scriptsOf("Move by logical replication");
  await provider.shell(steps.slice(0, 2).join(""), urls);
  await shop.progress();
  await provider.shell(steps.slice(2).join(""), urls);
  endpoint.target = Promise.resolve(next.port);
  await shop.audit();
});

Deno.test("a managed database: few rights, short timeouts, a small pooler, and a time without writes", async () => {
  await using provider = new Provider();
  const { port } = await provider.database(NEW_BIN);
  await administer(
    port,
    "create role anon",
    "alter default privileges for role app in schema public grant all on functions to anon",
    "alter default privileges for role app revoke execute on functions from public",
    "revoke temp on database postgres from public",
    "revoke execute on function pg_current_wal_lsn from public",
    'alter role app set search_path = "$user", public, extensions',
    "alter role app set statement_timeout = '8s'",
    "alter role app set transaction_timeout = '10s'",
    "alter role app set idle_session_timeout = '2s'",
    "alter role app set idle_in_transaction_session_timeout = '5s'",
    "alter role app set extra_float_digits = 0",
  );
  const pooler = await provider.pooler(
    port,
    "default_pool_size = 5",
    "server_lifetime = 3",
    "server_login_retry = 1",
    "client_idle_timeout = 3",
  );
  await using shop = await openShop(urlOf(pooler, "app"));
  const setReadOnly = (value: boolean): Promise<void> =>
    administer(
      port,
      `alter system set default_transaction_read_only = ${value}`,
      "select pg_reload_conf()",
    );
  await setReadOnly(true);
  await sleep(LONG_OUTAGE);
  await setReadOnly(false);
  await shop.audit();
});

Deno.test("a database that is suspended, behind a proxy that holds connections", async () => {
  await using provider = new Provider();
  const database = await provider.database(NEW_BIN);
  const endpoint = await provider.endpoint(database.port);
  await using shop = await openShop(urlOf(endpoint.port, "app"));
  async function suspend(time: number): Promise<number> {
    await database.crash();
    await sleep(time);
    await database.start();
    return database.port;
  }
  await (endpoint.target = suspend(0));
  await shop.progress();
  await (endpoint.target = suspend(LONG_OUTAGE));
  await shop.audit();
});

Deno.test("two switchovers of Patroni with a synchronous standby, behind HAProxy", async () => {
  await using provider = new Provider();
  const cluster = await provider.patroni(OLD_BIN);
  await using shop = await openShop(urlOf(cluster.port, "app"));
  await cluster.switchOver();
  await shop.progress();
  await cluster.switchOver();
  await shop.audit();
});
