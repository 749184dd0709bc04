/** Compares queues with their model, and plants a fault for each rule of long queues. `SEEDS=1000` runs many seeds. */
import { assert } from "@std/assert";
import { ARE_USUAL_SEEDS, testSeeds } from "../../../tests/harness/seeds.ts";
import { mutantTest, type Mutation } from "../../../tests/harness/_mutant.ts";
import { jobsWith } from "../jobs.ts";
import { SIZES, type Sizes } from "../owner/sizes.ts";
import { TINY } from "./_database_cluster.ts";
import { runQueue } from "./_simulation.ts";

/** Maximum number of seeds that may miss a planted fault. */
const MISSES = 150;
const PACKED = { ...TINY, pack: { least: 2, most: 6 } };

testSeeds(
  "a short queue does what its model does, and stores no indexes",
  4,
  async (seed) => {
    const sizes = { ...SIZES, crowd: TINY.crowd };
    const { long, starts } = await runQueue({ jobsWith, sizes }, seed);
    assert(long === 0 && starts > 0, `seed ${seed}`);
  },
);

testSeeds(
  "a long queue with a tiny cache does the same, and becomes short again",
  12,
  async (seed) => {
    const { long, shrunk } = await runQueue({ jobsWith, sizes: TINY }, seed);
    if (ARE_USUAL_SEEDS) assert(long > 0 && shrunk > 0, "it was never long");
  },
);

testSeeds("so does one that reads ahead", 4, async (seed) => {
  const sizes = { ...TINY, ahead: 3_000 };
  await runQueue({ jobsWith, sizes }, seed);
});

testSeeds(
  "so does one with packs: short or long, and fair or not",
  6,
  async (seed) => {
    // With a minimum of 1, no write is small, and packs last.
    const pack = { least: 1 + seed % 2, most: 6 };
    const sizes = { ...seed % 5 === 0 ? SIZES : TINY, pack };
    const { packed } = await runQueue(
      { jobsWith, sizes },
      seed,
      seed % 3 === 0,
    );
    if (ARE_USUAL_SEEDS) assert(packed > 0, `seed ${seed}`);
  },
);

/** The faults, each with a seed that is known to find it. */
const FAULTS: Readonly<Record<string, readonly [number, Mutation, Sizes?]>> = {
  "a job that starts beyond the horizon": [1, {
    file: "order.ts",
    code: "isKnown ? item : undefined",
    fault: "item",
  }],
  "an eviction that leaves the horizon as it is": [1, {
    file: "order.ts",
    code: "this.through = [rank, number - 1];",
    fault: "",
  }],
  "an eviction during a read": [68, {
    file: "cache.ts",
    code: "if (this.#reads === 0) this.#evictIfFull();",
    fault: "this.#evictIfFull();",
  }],
  "a job that overtakes the unread job of a free key": [31, {
    file: "keys.ts",
    code: "return this.#stalled.size === 0;",
    fault: "return true;",
  }],
  "a front that stays although a blocked job comes before it": [3, {
    file: "keys.ts",
    code: "if (key.isBeforeFront(entry)) key.front = null;",
    fault: "",
  }],
  "a job that comes into memory without its key": [1, {
    file: "reader.ts",
    code: "if (!indexes?.hasColdKeys) return names;",
    fault: "return names;",
  }],
  "a row that does not tell the place of its job": [1, {
    file: "indexes.ts",
    code: "place !== entry.storedPlace &&",
    fault: "false &&",
  }],
  "a cold key that forgets its retries": [7, {
    file: "key.ts",
    code: "this.retries = retries;",
    fault: "",
  }],
  "a cold key that forgets its rate": [5, {
    file: "keys.ts",
    code: "this.restoreRate(name);",
    fault: "",
  }],
  "a cold key that never wakes": [5, {
    file: "cache.ts",
    code: "wakes.needsRead &&",
    fault: "false &&",
  }],
  "a read of one lane that evicts the other": [111, {
    file: "eviction.ts",
    code: "!jobs.keys.unread.has(key)",
    fault: "true",
  }],
  "an offset that counts running jobs": [10, {
    file: "lists.ts",
    code: "page.rows.filter(([, id]) => !jobs.workers.of(id))",
    fault: "page.rows",
  }],
  "a size that ignores the place in the row of a job": [1, {
    file: "indexes.ts",
    code: "row ? sizeOfRow(id, row.length) : entry.size",
    fault: "entry.size",
  }],
  "a front that outlasts the reservation of its key": [10, {
    file: "keys.ts",
    code: "this.#owner.hasUnreviewed()",
    fault: "false",
  }],
  "a key that the new indexes leave out": [9, {
    file: "conversion.ts",
    code: "if (key) jobs.keys.touch(key);",
    fault: "",
  }],
  "a job that has a row, and stays in its pack": [1, {
    file: "packs.ts",
    code: "pack.jobs.delete(id);",
    fault: "",
  }, PACKED],
  "a job that is looked for only in its pack": [1, {
    file: "reader.ts",
    code: "!packs.has(pack, id)",
    fault: "false",
  }, PACKED],
  "a pack that is evicted before its jobs": [1, {
    file: "packs.ts",
    code: "!used.has(pack)",
    fault: "true",
  }, PACKED],
  "a pack that the new indexes leave out": [1, {
    file: "conversion.ts",
    code: "jobs.packs.index(entry.pack)",
    fault: "",
  }, PACKED],
  "a dissolved pack whose jobs get no index rows": [1, {
    file: "packs.ts",
    code: "entry?.indexedSize !== 0",
    fault: "false",
  }, PACKED],
  "a packed job with another size than its row": [1, {
    file: "format.ts",
    code: " + forPayload",
    fault: "",
  }, PACKED],
};

for (const [name, [first, fault, sizes = TINY]] of Object.entries(FAULTS)) {
  const folder = "devts/jobs/";
  Deno.test(mutantTest(
    `the simulation finds ${name}`,
    { ...fault, folder },
    ["jobs.ts"],
    async (mutant) => {
      // The same module, with one change.
      const parts = { jobsWith: mutant.jobsWith as typeof jobsWith, sizes };
      const passes = (seed: number): Promise<boolean> =>
        runQueue(parts, seed).then(
          () => true,
          () => false,
        );
      for (let seed = first; await passes(seed);) {
        assert(++seed < first + MISSES, `${MISSES} seeds have not found it`);
      }
    },
  ));
}
