/** The simulation of logs, and a planted fault for each rule in `README.md` that it must find. `SEEDS=1000` runs many seeds. */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { testSeeds } from "../../../tests/harness/seeds.ts";
import type { Mutation } from "../../../tests/harness/_mutant.ts";
import { simulate } from "./_simulation.ts";
import { PARTS, testFault } from "./_world.ts";

/** Maximum number of seeds that may miss a planted fault. */
const MISSES = 30;

testSeeds(
  "followers get one history of each log, and deleted entries leave the storage",
  4,
  async (seed) => {
    const { problems, read } = await simulate(PARTS, seed);
    assertEquals(problems, [], `seed ${seed}`);
    assert(read >= 30, `seed ${seed} reads only ${read} entries`);
  },
);

/** Each has the problem that it causes, and a seed that is known to find it. */
const FAULTS: Readonly<
  Record<string, Mutation & { readonly shows: RegExp; readonly seed: number }>
> = {
  "an append that is not undone": {
    file: "object_log.ts",
    code: "this.#end = position;",
    fault: "",
    shows: /the log of \d has/,
    seed: 1,
  },
  "a deletion that is not undone": {
    file: "object_log.ts",
    code: "[this.#base, this.#start, this.#end, this.#last] = before;",
    fault: "",
    shows: /the log of \d has/,
    seed: 1,
  },
  "a load without the last entry": {
    file: "load.ts",
    code: "if (all.length === 0) return null;",
    fault: "if (all.splice(0).length === 0) return null;",
    shows: /the log of \d has/,
    seed: 1,
  },
  "entries that stay in memory": {
    file: "entry_rows.ts",
    code: "cold.evict(rowOf(this.#cached++));",
    fault: "this.#cached++;",
    shows: /an owner holds/,
    seed: 4,
  },
  "a generation that outlasts a deletion or its owner": {
    file: "object_log.ts",
    code: "Math.floor(this.#context.random() * 2 ** 47)",
    fault: "0",
    shows: /gets note/,
    seed: 1,
  },
  "entries that are sent before their commit": {
    file: "object_log.ts",
    code: "if (await this.#owner.committed()) followers",
    fault: "followers",
    shows: /LogError/,
    seed: 1,
  },
  "a follower that does not ask after a gap": {
    file: "logs.ts",
    code: "start: () => handler(),",
    fault: "start: () => {},",
    shows: /stays at note/,
    seed: 1,
  },
  "a deletion that followers do not hear of": {
    file: "object_log.ts",
    code: "if (!isCleared && this.#end === this.#writtenEnd) return;",
    fault: "if (this.#end <= this.#writtenEnd) return;",
    shows: /stays at note/,
    seed: 4,
  },
  "a sweep without an alarm": {
    file: "object_log.ts",
    code: "return Math.min(own || this.#retry, this.#retry || own);",
    fault: "return own;",
    shows: /have data|the database has/,
    seed: 2,
  },
  "an owner that takes the alarm of the sweep for that of the object": {
    file: "stored_alarm.ts",
    code: "this.#application.time = sharer.ownAlarm(this.#application.time);",
    fault: "",
    shows: /the alarm of/,
    seed: 2,
  },
  "a store.clear() that leaves the log": {
    file: "key_store.ts",
    code: "this.#object.log?.clear();",
    fault: "",
    shows: /have data/,
    seed: 1,
  },
  "positions that outlast their entries": {
    file: "object_log.ts",
    code: "if (this.#end === 0 && retry === 0) {",
    fault: "if (false) {",
    shows: /have data/,
    seed: 1,
  },
};

for (const [name, { shows, seed: first, ...fault }] of Object.entries(FAULTS)) {
  testFault(`the simulation finds ${name}`, fault, async (parts) => {
    for (let seed = first;; seed++) {
      const found = (await simulate(parts, seed)).problems.join("\n");
      if (shows.test(found)) return;
      if (seed === first + MISSES) assertMatch(found, shows);
    }
  });
}
