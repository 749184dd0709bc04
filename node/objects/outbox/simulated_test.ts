/** Objects that publish while their nodes crash, pause and are cut off. `SEEDS=1000` runs many seeds. */
import { assert, assertEquals } from "@std/assert";
import { testSeeds } from "../../../tests/harness/seeds.ts";
import { memoryRegisters } from "../../coordination/memory.ts";
import { mutantTest, type Mutation } from "../../../tests/harness/_mutant.ts";
import type { Scope } from "../../behaviours/scope.ts";
import { simulateStore } from "../../testing.ts";
import * as keyedObject from "../api/keyed_object.ts";
import * as objects from "../objects.ts";
import type { ObjectsOptions } from "../api/types.ts";
import * as inbox from "./inbox.ts";
import * as targets from "./targets.ts";

const PARTS = { ...keyedObject, ...objects, ...inbox, ...targets };
type Parts = typeof PARTS;

/** A key, and the number of an item among those of the key. */
type Item = readonly [key: string, n: number];

/** The features of one node. */
interface Features {
  /** Publishes the next two items of a key, and returns the number of the last. */
  publish(key: string): Promise<number>;
  /** Returns the number of items that a key has published, and those that the target has. */
  read(key: string): Promise<[published: number, taken: number[]]>;
}

function featuresOf(
  { KeyedObject, Inbox, internalObjects, internalObject, offerTarget }: Parts,
  scope: Scope,
  options: ObjectsOptions,
  isFull: () => boolean,
): Features {
  class List extends KeyedObject {
    readonly #inbox = new Inbox(this.store, this.token, scope.wallClock);
    deliver(delivery: inbox.Delivery<Item>): inbox.DeliveryResult {
      return this.#inbox.receive(delivery, ([key, n]) => {
        if (isFull()) return false;
        this.store.append(`item/${key}/`, n);
        return true;
      });
    }
    taken(key: string): number[] {
      return this.store.list(`item/${key}/`);
    }
  }
  const list = scope.use("list", internalObject(List, options)).get("list");
  offerTarget<Item>(scope, {
    maxBytes: 200,
    whyFull: () => "it is full",
    encode: (_, data) => data as Item,
    deliver: (delivery) => list.deliver(delivery),
  });
  const target = { name: scope.name, add: (_: Item, __?: object) => {} };
  class Counter extends KeyedObject {
    next(): number {
      const n = this.count();
      this.store.set("n", n + 2);
      this.publish(target, [this.key, n + 1]);
      this.publish(target, [this.key, n + 2]);
      return n + 2;
    }
    count(): number {
      return this.store.get<number>("n") ?? 0;
    }
  }
  const counters = scope.use(
    "counters",
    internalObjects(Counter, options, { partitions: 4 }),
  );
  return {
    publish: (key) => counters.get(key).next(),
    // In this order, so that no call wakes an outbox before the target is read.
    read: async (key) => {
      const taken = await list.taken(key);
      return [await counters.get(key).count(), taken];
    },
  };
}

/** Returns what is wrong after a run, or `null`. */
async function failureOf(parts: Parts, seed: number): Promise<string | null> {
  let registers = memoryRegisters();
  const acknowledged = new Map<string, number>();
  /** The last result of each node's reads; "" if all was right. */
  const findings = new WeakMap<Features, string>();
  let lastWrite = 0;
  /** The present run of each machine. The writes of a crashed one never end. */
  const runs = new Map<string, Features>();
  const writing = new WeakMap<Features, number>();
  const countWrite = (features: Features, change: number): void => {
    lastWrite++;
    writing.set(features, (writing.get(features) ?? 0) + change);
  };
  let finding = "";
  let looks = 0;
  const report = await simulateStore<Features>({
    nodes: 4,
    seed,
    operations: 200,
    shrinkRuns: 0,
    settle: 120_000,
  }, {
    start({ id, ids, createNode, storage, parts: { clock } }) {
      // A failed script, and some others, run again with new machines.
      if (id === ids[0] && clock.now() === 0) {
        registers = memoryRegisters();
        acknowledged.clear();
        finding = "";
        runs.clear();
      }
      const features = createNode().use(
        "shop",
        (scope) =>
          featuresOf(
            parts,
            scope,
            { registers, storage, copies: 3 },
            // Only during writes, so that the first retry after them succeeds.
            () =>
              runs.values().some((one) => writing.get(one)) &&
              scope.random() < 0.1,
          ),
      );
      runs.set(id, features);
      let seen = -1;
      // Once nothing was written for longer than the longest pause between retries, all items have arrived.
      const look = async (): Promise<void> => {
        const isQuiet = seen === lastWrite;
        seen = lastWrite;
        for (const [key, least] of isQuiet ? acknowledged : []) {
          const [count, taken] = await features.read(key);
          const all = Array.from({ length: count }, (_, at) => at + 1);
          if (count >= least && `${taken}` === `${all}`) continue;
          finding ||=
            `${key} has published ${count}, and the target has ${taken}`;
        }
        if (isQuiet) findings.set(features, finding);
      };
      const plan = (): void =>
        void clock.after(45_000, () => look().catch(() => {}).then(plan));
      plan();
      return features;
    },
    async write(features, key) {
      countWrite(features, 1);
      const n = await features.publish(key).finally(() =>
        countWrite(features, -1)
      );
      acknowledged.set(key, Math.max(n, acknowledged.get(key) ?? 0));
    },
    read: () => undefined,
    hash: (features) => findings.has(features) ? "" : `${++looks}`,
    check: () => assertEquals(finding, ""),
  });
  assert(report.acknowledged > 0);
  return report.failure && `${report}`;
}

testSeeds(
  "a target gets what objects publish once and in order, whatever fails",
  2,
  async (seed) => {
    assertEquals(await failureOf(PARTS, seed), null);
  },
);

Deno.test("items arrive after overlapping periods of packet loss", async () => {
  assertEquals(await failureOf(PARTS, 798867465), null);
});

Deno.test("a seed that the simulator runs twice gives the same run", async () => {
  assertEquals(await failureOf(PARTS, 100), null);
});

/** Each fault has a seed that finds it. */
const FAULTS: Readonly<Record<string, Mutation & { seed: number }>> = {
  "items are sent before their commit": {
    file: "object_outbox.ts",
    code: "if (!await source.committed()) return onEnd();",
    fault: "",
    seed: 10,
  },
  "the target does not look at ids": {
    file: "inbox.ts",
    code: "!this.#ids.has(id)",
    fault: "true",
    seed: 1,
  },
  "the key has no alarm for its items": {
    file: "object_outbox.ts",
    code: "if (this.#count === 0) return own;",
    fault: "return own;",
    seed: 1,
  },
};

for (const [name, { seed: first, ...fault }] of Object.entries(FAULTS)) {
  Deno.test(mutantTest(
    `the simulation finds it if ${name}`,
    { ...fault, folder: "node/objects/" },
    ["keyed_object.ts", "objects.ts", "inbox.ts", "targets.ts"],
    async (mutant) => {
      const parts: Parts = Object.assign({ ...PARTS }, mutant);
      let failure: string | null = null;
      // A change of the code may move the fault to a later seed.
      for (let seed = first; !failure && seed < first + 40; seed++) {
        failure = await failureOf(parts, seed);
      }
      assert(failure?.includes("and the target has"), failure ?? "not found");
    },
  ));
}
