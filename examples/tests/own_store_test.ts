/**
 * Tests a custom store under partitions, crashes and wrong clocks. The store has a defect:
 * the last value to arrive wins, although nodes may receive two values in different order.
 * The simulator finds the defect, prints the seed, and reduces the run to the steps that
 * cause it.
 *
 * ```sh
 * deno task test examples/tests/own_store_test.ts
 * ```
 *
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import type { Node } from "@devts/devts";
import { map, type ReplicatedMap } from "@devts/devts/state";
import { simulateStore, type StoreScenario } from "@devts/devts/testing";

interface Events {
  set(entry: readonly [key: string, value: string]): boolean;
  fetch(): readonly (readonly [key: string, value: string])[];
}

/** A store that is complete on every node. A write is acknowledged once a majority has it. */
class NaiveStore {
  readonly #node: Node<Events>;
  readonly #entries = new Map<string, string>();

  constructor(node: Node<Events>) {
    this.#node = node;
    node.on("set", ([key, value]) => {
      this.#entries.set(key, value); // the defect: the last one to arrive wins
      return true;
    });
    node.on("fetch", () => [...this.#entries]);
    node.onSystem("join", ({ id }) => this.#fetch(id));
  }

  get(key: string): string | undefined {
    return this.#entries.get(key);
  }

  async set(key: string, value: string): Promise<void> {
    this.#entries.set(key, value);
    await Promise.any(
      [...this.#node.members.keys()].map((id) =>
        this.#node.request(id, "set", [key, value], { timeout: 2_000 })
      ),
    );
  }

  /** Copies the entries of a node that joins or returns. */
  async #fetch(id: string): Promise<void> {
    const entries = await this.#node.request(id, "fetch").catch(() => []);
    for (const [key, value] of entries) this.#entries.set(key, value);
  }
}

const naive: StoreScenario<NaiveStore> = {
  start: ({ createNode }) => new NaiveStore(createNode<Events>()),
  write: (store, key, value) => store.set(key, value),
  read: (store, key) => store.get(key),
};

Deno.test("the simulator finds the defect of a store in which the last value to arrive wins", async () => {
  const report = await simulateStore({ nodes: 3, seeds: 1_000 }, naive);
  console.log(`${report}`); // the seed, the shrunk script, and what clients saw

  const { failure } = report;
  assert(failure !== null, "the defect is found");
  assert(failure.shrunk.length <= 20, `${failure.shrunk.length} events`);

  // The same seed and script reproduce the failure.
  const { seed, shrunk: script } = failure;
  const again = await simulateStore(
    { nodes: 3, seed, script, shrinkRuns: 0 },
    naive,
  );
  assertEquals(`${again.failure?.error}`, `${failure.error}`);
});

Deno.test("a replicated map loses no writes in the same runs", async () => {
  const report = await simulateStore<ReplicatedMap<string>>(
    { nodes: 3, seeds: 20 },
    {
      start: ({ createNode }) => createNode().use("shop", map({ replicas: 3 })),
      write: (shop, key, value) =>
        shop.set(key, value, { durability: "quorum" }),
      delete: (shop, key) => shop.delete(key, { durability: "quorum" }),
      read: (shop, key) => shop.get(key),
      version: (shop, key) => shop.version(key),
    },
  );
  assertEquals(report.failure, null, `${report}`);
});
