// deno-lint-ignore-file no-console -- prints its results

/**
 * `deno run -A bench/relay/mod.ts [SERVERS] [WAY]...` compares the ways between servers on PostgreSQL: `tcp`,
 * `listen` (the relay) and `pooler` (the relay behind PgBouncer).
 *
 * @module
 */
import { createSecret, encodeSecret } from "@devts/protocol/secret";
import { PgBouncer, Postgres } from "../../tests/harness/_postgres.ts";
import { Child } from "../harness/child.ts";
import { cpuOfTree } from "../harness/processes.ts";
import { pause } from "../harness/serve.ts";

const WAYS = ["tcp", "listen", "pooler"];
const PROGRAM = new URL("./server.ts", import.meta.url);
/** Time for which the idle cluster is measured, in ms. */
const IDLE = 20_000;
const WRITES = 30_000;
const CALLERS = 64;

async function measure(
  way: string,
  count: number,
): Promise<Record<string, string>> {
  await using stack = new AsyncDisposableStack();
  const database = stack.use(await Postgres.start({ fsync: "on" }));
  const { url } = way === "pooler"
    ? stack.use(await PgBouncer.start(database))
    : database;
  const args = [
    url,
    encodeSecret(createSecret()),
    way === "tcp" ? way : "relay",
  ];
  const servers: Child[] = [];
  while (servers.length < count) {
    console.error(`${way}: starts server ${servers.length + 1} of ${count}`);
    const server = stack.use(new Child(PROGRAM, { args }));
    while ((await server.ask("owned")).number("partitions") === 0) {
      await pause(100);
    }
    servers.push(server);
  }
  const [first] = servers;
  if (!first) throw new RangeError("It takes two servers or more");
  const write = async (): Promise<number> => {
    const begun = performance.now();
    const share = {
      count: WRITES / count,
      callers: Math.ceil(CALLERS / count),
    };
    await Promise.all(servers.map((server) => server.ask("writes", share)));
    return 1_000 * WRITES / (performance.now() - begun);
  };
  const latency = async (count: number, pause: number): Promise<string> =>
    (await first.ask("latency", { count, pause })).number("time").toFixed(1);
  console.error(`${way}: measures`);
  await write();
  const figures: Record<string, string> = {
    "writes a second": (await write()).toFixed(0),
    "one caller's write, ms": await latency(500, 0),
    "after a pause, ms": await latency(40, 330),
    "MB a second":
      ((await first.ask("bytes", { count: 1_000 })).number("rate") / 10)
        .toFixed(0),
  };
  // Until the table is swept, and spare connections are closed.
  await pause(12_000);
  const before = cpuOfTree(database.pid);
  await pause(IDLE);
  figures["idle database, % of a core"] =
    (100 * (cpuOfTree(database.pid) - before) / IDLE).toFixed(1);
  return figures;
}

const [servers = "3", ...chosen] = Deno.args;
if (!(Number(servers) >= 2) || chosen.some((way) => !WAYS.includes(way))) {
  console.error(`Usage: bench/relay/mod.ts [SERVERS] [${WAYS.join("|")}]...`);
  Deno.exit(2);
}
const results: Record<string, Record<string, string>> = {};
for (const way of chosen.length > 0 ? chosen : WAYS) {
  results[way] = await measure(way, Number(servers));
}
console.table(results);
console.log(
  `${servers} servers; load average ${Deno.loadavg()[0]?.toFixed(1)}`,
);
