// deno-lint-ignore-file no-console -- prints its results

/**
 * `deno run -A bench/failover/mod.ts [TURNS]` kills or pauses one of three servers, and measures how long its work
 * waits for another one. It prints the longest time of all turns, in seconds.
 *
 * @module
 */
import { createSecret, encodeSecret } from "@devts/protocol/secret";
import { Postgres } from "../../tests/harness/_postgres.ts";
import { Child } from "../child.ts";
import { newFolder } from "../folder.ts";
import { pause } from "../serve.ts";
import type { Values } from "../values.ts";

const PROGRAM = new URL("./server.ts", import.meta.url);
const SETUPS = ["postgres", "relay", "sqlite"];
const FAULTS = { killed: "SIGKILL", hangs: "SIGSTOP" } as const;
const WAITS = ["objects", "steps", "job", "message", "lock", "member"];
/** Time in which the servers finish sharing their objects, in ms. */
const SETTLE = 10_000;

async function measure(
  setup: string,
  signal: Deno.Signal,
  victim: number,
): Promise<Values> {
  await using stack = new AsyncDisposableStack();
  const folder = await newFolder(stack);
  const database = setup === "sqlite"
    ? null
    : stack.use(await Postgres.start({ fsync: "on" }));
  const secret = encodeSecret(createSecret());
  const servers: Child[] = [];
  const join: string[] = [];
  for (const id of ["0", "1", "2"]) {
    const location = database?.url ?? `${folder}/${id}.db`;
    const args = [setup, id, secret, location, ...join.slice(0, 1)];
    const server = stack.use(new Child(PROGRAM, { args }));
    const address = (await server.ask("address")).text("address");
    if (database === null) join.push(address);
    servers.push(server);
  }
  for (const server of servers) {
    while ((await server.ask("share")).number("partitions") === 0) {
      await pause(100);
    }
  }
  await pause(SETTLE);
  const [failing] = servers.splice(victim % servers.length, 1);
  const [survivor] = servers;
  if (!failing || !survivor) throw new RangeError("A server is missing");
  await failing.ask("hold");
  failing.signal(signal);
  return await survivor.ask("recover");
}

const turns = Number(Deno.args[0] ?? 3);
if (!(turns >= 1)) {
  console.error("Usage: bench/failover/mod.ts [TURNS]");
  Deno.exit(2);
}
const results: Record<string, Record<string, number>> = {};
for (const [fault, signal] of Object.entries(FAULTS)) {
  for (const setup of SETUPS) {
    const longest: Record<string, number> = results[`${fault}, ${setup}`] = {};
    for (let turn = 0; turn < turns; turn++) {
      console.error(`${fault}, ${setup}: turn ${turn + 1} of ${turns}`);
      const times = await measure(setup, signal, turn);
      for (const name of WAITS) {
        const seconds = Math.round(times.number(name) / 100) / 10;
        longest[name] = Math.max(longest[name] ?? 0, seconds);
      }
    }
  }
}
console.table(results);
console.log(`Load average: ${Deno.loadavg()[0]?.toFixed(1)}`);
