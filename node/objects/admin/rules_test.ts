/** The rules of backups and restores of large keys, each with a planted fault that its test must find. */
import { msgpackr } from "@devts/protocol/msgpackr";
import { assert, assertEquals, assertLess, assertRejects } from "@std/assert";
import { mutantTest, type Mutation } from "../../../tests/harness/_mutant.ts";
import { shelfOf, stateOf } from "../cold/_shelf.ts";
import { KeyedObject } from "../api/keyed_object.ts";
import { OwnedPartition } from "../owner/partition.ts";
import type { Freeze } from "../placement/freeze.ts";
import { withHost } from "../placement/table.ts";
import { DiskReplica } from "../replica/disk_replica.ts";
import { RESERVED } from "../built_in/reserved_rows.ts";
import { Cluster } from "../tests/_cluster.ts";
import {
  builtIn,
  type PendingData,
  type Traits,
  traitsOf,
} from "../built_in/traits.ts";
import { Exports } from "./exports.ts";
import {
  decodeResult,
  decodeTask,
  encodeResult,
  encodeTask,
  type Task,
  type TaskResult,
} from "./messages.ts";
import { PENDING, readItem } from "./pending.ts";
import { applyPiece, type KeyPiece, PIECE } from "./pieces.ts";
import { runTask } from "./tasks.ts";

const PARTS = {
  DiskReplica,
  OwnedPartition,
  KeyedObject,
  builtIn,
  traitsOf,
  runTask,
  Exports,
};
const MODULES = [
  "disk_replica.ts",
  "partition.ts",
  "keyed_object.ts",
  "traits.ts",
  "tasks.ts",
  "exports.ts",
];
type Parts = typeof PARTS;

const HOST = "a#1";
const codec = msgpackr();
/** Forty of these items fill four pieces. */
const LARGE = "x".repeat(100_000);
const NAMES = Array.from({ length: 40 }, (_, i) => `${i + 10}`);

/** The owner of a shelf, as a tool reaches it. */
class Owner {
  readonly cluster: Cluster;
  traits: Traits;
  #freeze: Freeze | undefined;
  readonly #parts: Parts;
  readonly #exports: Exports;

  private constructor(parts: Parts, cluster: Cluster, traits: Traits) {
    this.#parts = parts;
    this.cluster = cluster;
    this.traits = traits;
    this.#exports = new parts.Exports(cluster.clock);
    this.failOver();
  }

  /** Starts one whose shelf has these items, and is partly loaded if there are any. */
  static async of(parts: Parts, names: readonly string[] = []): Promise<Owner> {
    const Class = shelfOf(parts, 2 * PIECE);
    const cluster = await Cluster.start(parts, Class);
    const owner = new Owner(parts, cluster, parts.traitsOf(Class) ?? {});
    if (names.length > 0) await cluster.call("grow");
    for (const name of names) await cluster.call("add", name, LARGE);
    return owner;
  }

  failOver(): void {
    this.cluster.failOver(HOST).owner.isFrozen = this.#freeze !== undefined;
  }

  enter(stage?: Freeze["stage"]): void {
    this.#freeze = stage && { stage, id: "1" };
    this.failOver();
  }

  async run(task: Task): Promise<TaskResult> {
    const freeze = this.#freeze;
    const empty = {
      id: "",
      number: 1,
      copies: 1,
      hosts: [],
      partitions: [],
      freeze,
    };
    const context = {
      own: this.cluster.owner,
      table: { current: withHost(empty, HOST, 1) },
      codec,
      traits: this.traits,
      exports: this.#exports,
      nameOf: null,
    };
    const received = decodeTask(encodeTask({ ...task, freeze }));
    return decodeResult(
      encodeResult(
        await this.cluster.wait(this.#parts.runTask(context, received)),
      ),
    );
  }

  async row(name: string): Promise<unknown> {
    const { store } = await this.cluster.wait(this.cluster.owner.load("lobby"));
    return store.get(name);
  }

  async piece(count: number): Promise<KeyPiece> {
    const { piece } = await this.run({ kind: "export", name: "tool", count });
    assert(piece);
    return piece;
  }

  /** Reads the shelf, and calls back after each piece but the last. */
  async export(
    between?: (piece: KeyPiece) => Promise<unknown>,
  ): Promise<KeyPiece[]> {
    const pieces: KeyPiece[] = [];
    for (;;) {
      const piece = await this.piece(pieces.length);
      assertEquals(piece.number, pieces.length);
      pieces.push(piece);
      if (piece.isLast) return pieces;
      await between?.(piece);
    }
  }

  /** Restores the shelf, and calls back after each task. */
  async restore(
    pieces: readonly KeyPiece[],
    after?: (task: Task) => unknown,
  ): Promise<void> {
    const run = async (task: Task): Promise<string | null> => {
      const result = await this.run(task);
      await after?.(task);
      return result.after;
    };
    this.enter("clearing");
    for (let last = await run({ kind: "clear" }); last !== null;) {
      last = await run({ kind: "clear", after: last });
    }
    this.enter("loading");
    for (const piece of pieces) await run({ kind: "piece", piece });
    while (await run({ kind: "derive", name: "lobby" }) !== null);
    this.enter();
  }
}

/** Returns the items of a backup, with the first character of each value. */
function itemsOf(pieces: readonly KeyPiece[]): Record<string, unknown> {
  const rows = new Map<string, Uint8Array>();
  for (const piece of pieces) applyPiece(rows, piece);
  return Object.fromEntries(
    [...rows].map(([name, value]) => [name, String(codec.decode(value))[0]]),
  );
}

function items(names: readonly string[]): Record<string, string> {
  return Object.fromEntries(names.map((name) => [`item/${name}`, "x"]));
}

/** Returns a backup during which the first item was deleted, and the second one changed. */
async function changedBackup(parts: Parts): Promise<KeyPiece[]> {
  const source = await Owner.of(parts, NAMES);
  return await source.export(async ({ number }) => {
    if (number !== 1) return;
    await source.cluster.call("set", "10", null);
    await source.cluster.call("set", "11", "new");
    await source.cluster.call("set", "49", "new");
  });
}

/** Returns an outbox with the items 1 to 3 in two pages. The shelf has just taken 1, and takes 2 after the first page. */
function outbox(key?: string): PendingData<string> {
  let take: (numbers: readonly number[]) => void = () => {};
  return {
    ...key && { key },
    async *read() {
      yield [[1, "lobby", "a"], [2, "lobby", "b"]];
      take([2]);
      yield [[3, "lobby", "c"]];
    },
    watch(_, taken) {
      (take = taken)([1]);
      return () => {};
    },
    add(store, items) {
      store.set("added", [store.get("added") ?? "", ...items].join(""));
      return null;
    },
  };
}

/** Returns the task that adds one item of the outbox. */
async function itemTask(parts: Parts): Promise<Task> {
  const source = await Owner.of(parts);
  source.traits = { pending: outbox("lobby") };
  await source.piece(0);
  const { rows } = await source.piece(1);
  return { kind: "pending", entries: [{ key: "lobby", alarm: 0, rows }] };
}

const RULES: Readonly<
  Record<
    string,
    { check(parts: Parts): Promise<void>; readonly fault: Mutation }
  >
> = {
  "a backup of a partly loaded key is a snapshot, without derived rows": {
    async check(parts) {
      const pieces = await changedBackup(parts);
      assertEquals(itemsOf(pieces), {
        ...items(NAMES.slice(1)),
        "item/11": "n",
        "item/49": "n",
      });
      for (const { rows } of pieces) assertLess(rows.size, 13);
    },
    fault: {
      file: "key_export.ts",
      code: "log.scanned = next ?? endOf(prefix);",
      fault: "",
    },
  },
  "a backup begins a key again if its changes outrun it": {
    async check(parts) {
      const source = await Owner.of(parts, NAMES);
      await source.piece(0);
      for (let i = 0; i < 170; i++) {
        await source.cluster.call("add", `0${i}`, LARGE);
      }
      await assertRejects(() => source.piece(1));
      assertEquals((await source.piece(1)).number, 0);
    },
    fault: {
      file: "key_export.ts",
      code: "this.#hasOverflowed = true;",
      fault: "",
    },
  },
  "a repeated request gets the same piece, and the next owner begins again": {
    async check(parts) {
      const source = await Owner.of(parts, NAMES);
      await source.piece(0);
      assertEquals(await source.piece(1), await source.piece(1));
      source.failOver();
      assertEquals((await source.piece(2)).number, 0);
    },
    fault: {
      file: "exports.ts",
      code: "number === one.number + 1",
      fault: "number >= one.number",
    },
  },
  "a key stays in memory while a backup reads it": {
    async check(parts) {
      const source = await Owner.of(parts, NAMES);
      const { cluster } = source;
      const pieces = await source.export(() =>
        cluster.wait(cluster.owner.clean(Infinity))
      );
      assertEquals(itemsOf(pieces), items(NAMES));
      await source.run({ kind: "export", name: "tool", after: "lobby" });
      await cluster.forget();
    },
    fault: { file: "live_object.ts", code: " + this.retained", fault: "" },
  },
  "a backup has the items of the outbox that its snapshot lacks, page by page":
    {
      async check(parts) {
        for (const names of [[], NAMES]) {
          const source = await Owner.of(parts, names);
          source.traits = { ...source.traits, pending: outbox("lobby") };
          const rows = new Map<string, Uint8Array>();
          for (const piece of await source.export()) {
            assert(
              !piece.rows.has(`${PENDING}1`) || !piece.rows.has(`${PENDING}3`),
            );
            applyPiece(rows, piece);
          }
          assertEquals(
            [...rows].filter(([name]) => name.startsWith(PENDING))
              .map(([, value]) => codec.decode(readItem(value).bytes)),
            ["c"],
          );
        }
      },
      fault: {
        file: "key_export.ts",
        code: "[changes, taken]",
        fault: "[changes]",
      },
    },
  "a restore adds an item of the outbox once, although the next owner gets it again":
    {
      async check(parts) {
        const [task, target] = [await itemTask(parts), await Owner.of(parts)];
        target.traits = { pending: outbox("lobby") };
        for (let i = 0; i < 2; i++) {
          target.enter("loading");
          await target.run(task);
        }
        assertEquals(await target.row("added"), "c");
      },
      fault: {
        file: "key_import.ts",
        code: "n > received.item",
        fault: "true",
      },
    },
  "a late copy of a key does not replace its items of the outbox": {
    async check(parts) {
      const [task, target] = [await itemTask(parts), await Owner.of(parts)];
      target.traits = { pending: outbox() };
      target.enter("loading");
      await target.run(task);
      const entries = [{ key: "lobby", alarm: 0, rows: new Map() }];
      await target.run({ kind: "import", entries });
      assertEquals(await target.row("added"), "c");
    },
    fault: {
      file: "tasks.ts",
      code: "hasPending(context, freeze)",
      fault: "false",
    },
  },
  "a late copy of a piece brings back no deleted row, also in a whole key": {
    async check(parts) {
      const [pieces, target] = [
        await changedBackup(parts),
        await Owner.of(parts),
      ];
      target.cluster.whyNotPartial = "it has three replicas";
      await target.restore(pieces, async ({ piece }) => {
        if (!piece?.isLast) return;
        target.failOver();
        await target.run({ kind: "piece", piece: pieces[0] });
      });
      assertEquals(
        [await target.row("item/10"), await target.row("item/11")],
        [undefined, "new"],
      );
    },
    fault: {
      file: "key_import.ts",
      code: "if (!cold) return apply",
      fault: "if (!cold?.isPartial) return apply",
    },
  },
  "finished exports make room for others": {
    async check(parts) {
      const source = await Owner.of(parts, ["one"]);
      for (let reader = 0; reader < 70; reader++) {
        for (let count = 0; count < 2; count++) {
          const { piece } = await source.run({
            kind: "export",
            name: `${reader}`,
            count,
          });
          assertEquals(piece?.isLast, count === 1);
        }
      }
    },
    fault: {
      file: "exports.ts",
      code: "one.isFinished = piece.isLast;",
      fault: "",
    },
  },
  "a restore counts no row twice, although each task is repeated by the next owner":
    {
      async check(parts) {
        const pieces = await changedBackup(parts);
        const [calm, target] = [await Owner.of(parts), await Owner.of(parts)];
        await calm.restore(pieces);
        await target.restore(pieces, async (task) => {
          target.failOver();
          await target.run(task);
        });
        const state = await stateOf(target.cluster);
        assertEquals(state, await stateOf(calm.cluster));
        assertEquals([state.isPartial, state.derived], [true, 39]);
        assertEquals(await target.cluster.call("names"), NAMES.slice(1));
        assertEquals(await target.cluster.call("get", "11"), "new");
      },
      fault: {
        file: "key_import.ts",
        code: "if (piece.number < received.pieces) return;",
        fault: "",
      },
    },
  "a restore keeps no cold row in memory": {
    async check(parts) {
      const target = await Owner.of(parts);
      await target.restore(await changedBackup(parts), async () => {
        const { store } = await target.cluster.wait(
          target.cluster.owner.load("lobby"),
        );
        assertLess([...store.inMemory()].length, 5);
      });
    },
    fault: {
      file: "key_import.ts",
      code: "evictAll(object, object.store.cold);",
      fault: "",
    },
  },
  "a restore deletes the rows that are not in memory": {
    async check(parts) {
      const target = await Owner.of(parts, ["old"]);
      await target.restore(await changedBackup(parts));
      assertEquals(await target.cluster.call("names"), NAMES.slice(1));
      assertEquals(await target.cluster.call("get", "old"), null);
    },
    fault: { file: "key_import.ts", code: "cold.remove(name, 0);", fault: ";" },
  },
  "a restore into several replicas keeps the key whole": {
    async check(parts) {
      const target = await Owner.of(parts);
      target.cluster.whyNotPartial = "it has three replicas";
      await target.restore(await changedBackup(parts));
      const { isPartial, inMemory } = await stateOf(target.cluster);
      assertEquals([
        isPartial,
        inMemory.filter((name) => !name.startsWith(RESERVED)),
      ], [
        false,
        Object.keys(items(NAMES.slice(1))),
      ]);
    },
    fault: {
      file: "key_import.ts",
      code: "isFirst && cold?.whyNotLong === null",
      fault: "isFirst",
    },
  },
  "the outbox of a class with many keys is read before these": {
    async check(parts) {
      const source = await Owner.of(parts, NAMES);
      source.traits = { ...source.traits, pending: outbox() };
      assertEquals(
        (await source.export()).map(({ key, rows }) => [key, rows.size]),
        [[PENDING, 2], [PENDING, 1], [PENDING, 0]],
      );
      const { piece } = await source.run({
        kind: "export",
        name: "tool",
        after: "",
      });
      assertEquals([piece?.key, piece?.number], ["lobby", 0]);
    },
    fault: {
      file: "tasks.ts",
      code: "own.quorum.partition === 0",
      fault: "false",
    },
  },
  "a backup ends although keys are appended as fast as it reads them": {
    async check(parts) {
      const source = await Owner.of(parts);
      const { cluster } = source;
      const append = (n: number): Promise<unknown> =>
        cluster.wait(
          Promise.resolve(cluster.reply(`${n}`, "add", "one", LARGE + LARGE)),
        );
      source.traits = {
        restore: { key: "0", isEmpty: () => true, merge: (_, rows) => rows },
      };
      for (const n of [0, 1, 2]) await append(n);
      const keys: string[] = [];
      let after: string | null = null;
      for (let n = 3; n < 9 && (n === 3 || after !== null); n++) {
        const result: TaskResult = await source.run({
          kind: "export",
          name: "tool",
          after,
        });
        keys.push(...result.entries.map(({ key }) => key));
        after = result.after;
        await append(n);
      }
      assertEquals([keys, after], [["0", "1", "2", "3"], null]);
    },
    fault: {
      file: "key_pages.ts",
      code: "last !== null &&",
      fault: "false &&",
    },
  },
  "the key that names the others is read first, and the others in rising order":
    {
      async check(parts) {
        const source = await Owner.of(parts);
        const { cluster } = source;
        for (const key of ["a", "m", "z"]) {
          await cluster.wait(
            Promise.resolve(cluster.reply(key, "add", "one", key)),
          );
        }
        source.traits = {
          restore: { key: "m", isEmpty: () => true, merge: (_, rows) => rows },
        };
        const first = await source.run({ kind: "export", name: "tool" });
        const rest = await source.run({
          kind: "export",
          name: "tool",
          after: first.after,
        });
        assertEquals(
          [first, rest].map(({ entries }) =>
            entries.map(({ key, rows }) => key + rows.size).sort()
          ),
          [["m1"], ["a1", "z1"]],
        );
      },
      fault: { file: "tasks.ts", code: "key === main ? null : ", fault: "" },
    },
  "a restore writes and clears small keys without loading them": {
    async check(parts) {
      const target = await plainOwner(parts);
      await target.run(IMPORT);
      assertEquals(target.cluster.owner.size, 0);
      assertEquals(await target.row("note"), "restored");
      target.enter("clearing");
      await target.run({ kind: "clear" });
      const { owner } = target.cluster;
      assertEquals(
        [owner.size, await target.cluster.wait(owner.heads("", "", true))],
        [0, []],
      );
    },
    fault: { file: "bulk_writes.ts", code: "!isDeletion(head)", fault: "true" },
  },
  "a restore writes a key in memory through its object": {
    async check(parts) {
      const target = await plainOwner(parts);
      await target.row("note");
      await target.run(IMPORT);
      assertEquals(await target.row("note"), "restored");
    },
    fault: { file: "bulk_writes.ts", code: "isFree(key) &&", fault: "" },
  },
  "a load waits for the write of a restore, which the object repeats if it fails":
    {
      async check(parts) {
        for (const isLost of [true, false]) {
          const target = await plainOwner(parts);
          const { clock, owner } = target.cluster;
          const replica = target.cluster.replicaOf(HOST);
          const write = replica.write.bind(replica);
          replica.write = async (changes) => {
            replica.write = write;
            owner.load("lobby");
            await new Promise<void>((done) => void clock.after(10, done));
            return isLost ? [null] : write(changes);
          };
          await target.run(IMPORT);
          assertEquals(await target.row("note"), "restored");
        }
      },
      fault: { file: "partition.ts", code: "...this.#bulk.running", fault: "" },
    },
};

const IMPORT: Task = {
  kind: "import",
  entries: [{
    key: "lobby",
    alarm: 0,
    rows: new Map([["note", codec.encode("restored")]]),
  }],
};

/** Returns an open owner without rules, in a restore. */
async function plainOwner(parts: Parts): Promise<Owner> {
  const owner = await Owner.of(parts);
  owner.traits = {};
  owner.enter("loading");
  await owner.run({ kind: "probe" });
  return owner;
}

for (const [name, { check, fault }] of Object.entries(RULES)) {
  Deno.test(name, () => check(PARTS));
  Deno.test(mutantTest(
    `the test finds a broken rule: ${name}`,
    { ...fault, folder: "node/objects/" },
    MODULES,
    async (parts) => {
      // The same modules, with one change.
      await assertRejects(() => check(parts as Parts));
    },
  ));
}

Deno.test("tools page through the rows of a partly loaded key, and find that it has data", async () => {
  const source = await Owner.of(PARTS, ["a", "b"]);
  const page = await source.run({
    kind: "rows",
    name: "lobby",
    after: "cold",
    count: 2,
  });
  assertEquals([...page.entries[0]?.rows.keys() ?? []], ["item/a", "item/b"]);
  assertEquals(page.after, "item/b");
  const isEmpty = (names: readonly string[]): boolean =>
    !names.includes("item/b");
  source.traits = {
    ...source.traits,
    restore: { isEmpty, merge: (_, rows) => rows },
  };
  assertEquals((await source.run({ kind: "probe" })).entries.length, 1);
  await source.cluster.call("set", "b", null);
  assertEquals((await source.run({ kind: "probe" })).entries.length, 0);
});
