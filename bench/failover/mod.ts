// deno-lint-ignore-file no-console -- prints its results

/**
 * `deno run -A bench/failover/mod.ts [TURNS] [FAULT]` kills or pauses one of three servers, or restarts all, and measures how
 * long their work waits. It prints the longest time of all turns, in seconds.
 *
 * @module
 */
import { failOver, type Fault, type Setup } from "./scenario.ts";

const SHARED: readonly Setup[] = ["postgres", "relay", "polling", "sqlite"];
const FAULTS: readonly (readonly [Fault, readonly Setup[]])[] = [
  ["killed", SHARED],
  ["hangs", SHARED],
  ["restarted", [...SHARED, "file"]],
];
const WORK = ["objects", "steps", "job", "message"];

const turns = Number(Deno.args[0] ?? 3);
const faults = FAULTS.filter(([fault]) => fault === (Deno.args[1] ?? fault));
if (!(turns >= 1) || faults.length === 0) {
  console.error(
    "Usage: bench/failover/mod.ts [TURNS] [killed | hangs | restarted]",
  );
  Deno.exit(2);
}
const results: Record<string, Record<string, number>> = {};
for (const [fault, setups] of faults) {
  const waits = fault === "restarted" ? WORK : [...WORK, "lock", "member"];
  for (const setup of setups) {
    const longest: Record<string, number> = results[`${fault}, ${setup}`] = {};
    for (let turn = 0; turn < turns; turn++) {
      console.error(`${fault}, ${setup}: turn ${turn + 1} of ${turns}`);
      const times = await failOver({
        setup,
        fault,
        victim: turn,
        settle: fault === "restarted" ? 2_000 : 10_000,
        waits,
        lease: 30_000,
      });
      for (const name of waits) {
        const seconds = Math.round(times.number(name) / 100) / 10;
        longest[name] = Math.max(longest[name] ?? 0, seconds);
      }
    }
  }
}
console.table(results);
console.log(`Load average: ${Deno.loadavg()[0]?.toFixed(1)}`);
