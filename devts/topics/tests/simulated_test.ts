/** Topics in virtual time, with random faults. The tests run a few seeds; `SEEDS=1000` runs many. */
import { segmentsOf } from "../../../node/objects/tests/_owner_parts.ts";
import { FROM, rounds } from "../../../tests/harness/seeds.ts";
import { topic } from "../mod.ts";
import { headClass } from "../owner/head.ts";
import { runCompaction } from "./_compaction_simulation.ts";
import { runLog } from "./_log_simulation.ts";
import { runWindow } from "./_window_simulation.ts";
import { runFaults } from "./_world.ts";

async function eachSeed(
  count: number,
  run: (seed: number) => Promise<void>,
): Promise<void> {
  for (let seed = FROM; seed < FROM + rounds(count); seed++) {
    await run(seed).catch((cause) => {
      throw new Error(`SEEDS=1 FROM=${seed} repeats this failure`, { cause });
    });
  }
}

Deno.test("a cluster loses, doubles and reorders nothing, whatever fails", () =>
  eachSeed(2, (seed) => runFaults(topic, seed)));

Deno.test("the log survives a crash between any two commits", () =>
  eachSeed(10, (seed) => runLog({ headClass, segmentsOf }, seed)));

Deno.test("passes keep the latest value of each key, and erase all others, through crashes", () =>
  eachSeed(5, (seed) => runCompaction({ headClass, segmentsOf }, seed)));

Deno.test("a small window keeps the order of blocked keys through crashes", () =>
  eachSeed(5, (seed) => runWindow({ headClass, segmentsOf }, seed)));
