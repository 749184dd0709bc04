import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { map, type ReplicatedMap } from "./state/mod.ts";
import {
  checkHistory,
  converges,
  HistoryError,
  monotonicReads,
  noLostWrites,
  type Operation,
  readYourWrites,
  simulateStore,
  type StoreScenario,
} from "./testing.ts";
import { StorageError } from "./storage/types.ts";

/** Returns an operation on key "k" of node "ada" that takes 1 ms. */
function operation(
  kind: Operation["kind"],
  value: string | undefined,
  invoked: number,
  change: Partial<Operation> = {},
): Operation {
  return {
    kind,
    node: "ada",
    session: "ada#1",
    key: "k",
    value,
    invoked,
    returned: invoked + 1,
    outcome: "ok",
    version: undefined,
    isFinal: false,
    ...change,
  };
}

const END = { isFinal: true };

Deno.test("noLostWrites() requires that every acknowledged write or a later one is read", () => {
  const a = operation("write", "a", 0);
  const b = operation("write", "b", 10);
  noLostWrites([a, b, operation("read", "b", 20, END)]);
  const error = assertThrows(
    () => noLostWrites([a, b, operation("read", "a", 20, END)]),
    HistoryError,
    'The write of "b" to "k" on "ada" was acknowledged, and at the end "ada" reads "a"',
  );
  assertEquals(error.operations.map(({ value }) => value), ["b", "a"]);
  // Either of two concurrent writes may be the later one.
  const c = operation("write", "c", 10);
  for (const last of ["b", "c"]) {
    noLostWrites([b, c, operation("read", last, 20, END)]);
  }
  assertThrows(
    () => noLostWrites([a, operation("read", undefined, 20, END)]),
    HistoryError,
    "reads nothing",
  );
});

Deno.test("noLostWrites() accepts reads with and without an unacknowledged write", () => {
  const a = operation("write", "a", 0);
  const open = { returned: null, outcome: "unknown" } as const;
  const b = operation("write", "b", 10, open);
  for (const last of ["a", "b"]) {
    noLostWrites([a, b, operation("read", last, 20, END)]);
  }
  const failed = operation("delete", undefined, 10, { outcome: "fail" });
  assertThrows(
    () => noLostWrites([a, failed, operation("read", undefined, 20, END)]),
    HistoryError,
  );
  const deleted = operation("delete", undefined, 10);
  noLostWrites([a, deleted, operation("read", undefined, 20, END)]);
});

Deno.test("noLostWrites() orders writes by the versions of the store", () => {
  const a = operation("write", "a", 0, { version: "2" });
  const b = operation("write", "b", 10, { version: "1" });
  noLostWrites([a, b, operation("read", "a", 20, END)]);
  assertThrows(
    () => noLostWrites([a, b, operation("read", "b", 20, END)]),
    HistoryError,
  );
});

Deno.test("noLostWrites() rejects a value that was written to another key", () => {
  const a = operation("write", "a", 0, { key: "other" });
  const b = operation("write", "b", 0);
  assertThrows(
    () => noLostWrites([a, b, operation("read", "a", 20, END)]),
    HistoryError,
    "nobody wrote there",
  );
});

Deno.test("converges() requires equal reads on all nodes at the end", () => {
  const reads = ["ada", "bob"].map((node) =>
    operation("read", node, 20, { ...END, node })
  );
  assertThrows(
    () => converges(reads),
    HistoryError,
    'At the end "ada" reads "ada" for "k", and "bob" reads "bob"',
  );
  converges(reads.map((read) => ({ ...read, value: "same" })));
  converges(reads.map((read) => ({ ...read, isFinal: false })));
});

Deno.test("monotonicReads() rejects an older value after a newer one in a session", () => {
  const writes = [operation("write", "a", 0), operation("write", "b", 10)];
  const back = [operation("read", "b", 20), operation("read", "a", 30)];
  assertThrows(
    () => monotonicReads([...writes, ...back]),
    HistoryError,
    'read "b" for "k", and "a" later',
  );
  const [first, second] = back;
  assert(first && second);
  monotonicReads([...writes, first, { ...second, session: "ada#2" }]);
});

Deno.test("readYourWrites() rejects a read without an earlier write of the session", () => {
  const a = operation("write", "a", 0);
  const b = operation("write", "b", 10);
  const before = operation("read", "a", 20);
  assertThrows(() => readYourWrites([a, b, before]), HistoryError);
  readYourWrites([a, b, { ...before, session: "bob#1" }]);
  readYourWrites([a, b, operation("read", "b", 20)]);
  // A read may miss a concurrent write.
  readYourWrites([a, b, { ...before, invoked: 10 }]);
});

const shared: StoreScenario<ReplicatedMap<string>> = {
  async start({ createNode, storage, ids }) {
    const replicas = ids.length;
    const one = createNode().use("cart", map<string>({ storage, replicas }));
    await one.ready;
    return one;
  },
  write: (cart, key, value) => cart.set(key, value, { durability: "quorum" }),
  delete: (cart, key) => cart.delete(key, { durability: "quorum" }),
  read: (cart, key) => cart.get(key),
  version: (cart, key) => cart.version(key),
  hash: (cart) => cart.hash(),
};

Deno.test("simulateStore() finds no fault in a map with storages, though all nodes crash", async () => {
  const options = { nodes: 3, seeds: 20, crashes: 3 };
  const report = await simulateStore(options, shared);
  assertEquals(report.failure, null, `${report}`);
  assert(report.acknowledged > 100, `${report}`);
});

Deno.test("simulateStore() finds that a crash loses writes in memory, and shrinks the script", async () => {
  const report = await simulateStore<ReplicatedMap<string>>(
    { seeds: 1_000 },
    {
      ...shared,
      start: ({ createNode }) => createNode().use("cart", map<string>()),
      write: (cart, key, value) => cart.set(key, value),
      delete: (cart, key) => cart.delete(key),
    },
  );
  const { failure } = report;
  assert(failure !== null);
  assert(failure.shrunk.length <= 20, `${report}`);
  assert(failure.shrunk.some(({ do: what }) => what === "crash"), `${report}`);
  assert(`${report}`.includes("was acknowledged, and at the end"), `${report}`);
});

Deno.test("simulateStore() repeats the run of a seed exactly", async () => {
  const histories: string[] = [];
  for (let i = 0; i < 2; i++) {
    await simulateStore(
      { nodes: 3, seed: 7 },
      {
        ...shared,
        check(history) {
          checkHistory(history);
          histories.push(JSON.stringify(history));
        },
      },
    );
  }
  assertEquals(histories[0], histories[1]);
});

Deno.test("simulateStore() reports the error of a store that does not start", async () => {
  const { failure } = await simulateStore(
    { nodes: 2, seeds: 1 },
    { ...shared, start: () => Promise.reject(new Error("no way")) },
  );
  assertEquals(`${failure?.error}`, "Error: no way");
  const without = await simulateStore(
    { nodes: 2, seeds: 1 },
    {
      start: () => new Map<string, string>(),
      write: (store, key, value) => store.set(key, value),
      read: (store, key) => store.get(key),
    },
  );
  assert(
    `${without}`.includes("start() called neither createNode() nor use()"),
    `${without}`,
  );
});

Deno.test("simulateStore() rejects invalid numbers of nodes", async () => {
  for (const nodes of [1, 27, 2.5]) {
    await assertRejects(
      () => simulateStore({ nodes }, shared),
      RangeError,
      `Cannot simulate ${nodes} nodes`,
    );
  }
});

Deno.test("Program.storage rejects a table that is open already", async () => {
  const { failure } = await simulateStore(
    { nodes: 2, seeds: 1, operations: 1 },
    {
      ...shared,
      async start(program) {
        const identity = { cluster: "simulated", name: "twice" };
        const table = await program.storage.open(identity);
        await assertRejects(() => program.storage.open(identity), StorageError);
        await table.close();
        await (await program.storage.open(identity)).close();
        return await shared.start(program);
      },
    },
  );
  assertEquals(failure, null);
});

Deno.test("simulateStore() lets a write spread that takes effect after the last step", async () => {
  const script = [{ at: 0, do: "write", node: "n0", key: "k0" }] as const;
  for (const spreads of [true, false]) {
    const copies = new Map<string, string>();
    const report = await simulateStore(
      { nodes: 2, seed: 1, script },
      {
        start({ createNode, id, parts: { clock } }) {
          createNode();
          copies.delete(id);
          return { id, clock };
        },
        async write({ id, clock }, _key, value) {
          await new Promise<void>((resolve) => clock.after(500, resolve));
          copies.set(id, value);
          if (spreads) clock.after(500, () => copies.set("n1", value));
        },
        read: ({ id }, key) => key === "k0" ? copies.get(id) : undefined,
      },
    );
    assertEquals(report.failure === null, spreads, `${report}`);
  }
});
