/** The log of an object, as an application on one node sees it. */
import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { createNode } from "@devts/devts";
import { json } from "@devts/protocol/json";
import { Buffer } from "node:buffer";
import { memoryStorage } from "../../storage/mod.ts";
import { eventually, isSettled, Log } from "../../tests/_support.ts";
import {
  KeyedObject,
  type LogEntry,
  LogError,
  LogObject,
  type LogObjects,
  type LogReadOptions,
  objects,
} from "../mod.ts";

class Notes extends LogObject<unknown> {
  add(...notes: unknown[]): number[] {
    return notes.map((note) => this.log.append(note));
  }
  /** Adds notes of 10 kB. */
  fill(count: number): void {
    for (let i = 0; i < count; i++) {
      this.log.append(String(this.log.end).padEnd(10_000));
    }
  }
  range(): number[] {
    return [this.log.start, this.log.end];
  }
  trim(before: number): void {
    this.log.trim(before);
  }
  set(name: string): string[] {
    this.store.set(name, true);
    return this.store.entries().map(([name]) => name);
  }
  lastNames(last: number): string[] {
    return this.store.entries("", { last }).map(([name]) => name);
  }
  clear(): void {
    this.store.clear();
  }
  addAndUndo(): void {
    this.log.append("kept");
    assertThrows(
      () =>
        this.store.transaction(() => {
          this.log.append("undone");
          this.log.trim(Infinity);
          this.store.clear();
          throw new Error("no");
        }),
      Error,
      "no",
    );
  }
  addAndThrow(): void {
    this.log.append("undone");
    throw new Error("no");
  }
  addAndReturnTooMuch(): string {
    this.log.append("undone");
    return "x".repeat(2_000_000);
  }
  addTooMuch(): void {
    this.log.append("undone");
    this.log.append("x".repeat(2_000_000));
  }
}

async function withNotes(
  check: (
    notes: LogObjects<Notes>,
    close: () => Promise<void>,
  ) => Promise<void>,
  options: Parameters<typeof createNode>[0] = { cluster: "test" },
): Promise<void> {
  const logger = new Log();
  await using node = createNode({
    ...options,
    logger,
    storage: memoryStorage(),
  });
  const notes = node.use("notes", objects(Notes));
  await node.start();
  await check(notes, () => node.close());
}

function all(
  notes: LogObjects<Notes>,
  options: LogReadOptions = {},
): Promise<LogEntry<unknown>[]> {
  return Array.fromAsync(notes.read("a", { ...options, follow: false }));
}

async function dataOf(
  notes: LogObjects<Notes>,
  options?: LogReadOptions,
): Promise<unknown[]> {
  return (await all(notes, options)).map(({ data }) => data);
}

async function reasonOf(reading: Promise<unknown>): Promise<string> {
  return (await assertRejects(() => reading, LogError)).reason;
}

Deno.test("a log is read from its start, a position, or a cursor", () =>
  withNotes(async (notes) => {
    assertEquals(await all(notes), []);
    assertEquals(await notes.get("a").add("x", "y", "z"), [0, 1, 2]);
    const entries = await all(notes);
    assertEquals(entries.map(({ position }) => position), [0, 1, 2]);
    assertEquals(await dataOf(notes, { from: 1 }), ["y", "z"]);
    assertEquals(await dataOf(notes, { from: "end" }), []);
    assertEquals(await dataOf(notes, { after: entries[1]?.cursor }), ["z"]);
    assertEquals(await reasonOf(all(notes, { from: 4 })), "diverged");
  }));

Deno.test("entries keep their types, and each reader has its own copy", () =>
  withNotes(async (notes) => {
    const note = [new Date(5), Buffer.from("a"), undefined, new Map([[1, 2n]])];
    await notes.get("a").add(note, null);
    const [first, second] = await Promise.all([dataOf(notes), dataOf(notes)]);
    assert(Array.isArray(first[0]));
    first[0][1].fill(0);
    assertEquals(second, [note, null]);
  }));

Deno.test("a follower gets all entries and then the new ones, until its signal, its return or the close", () =>
  withNotes(async (notes, close) => {
    await notes.get("a").add("old");
    const abort = new AbortController();
    const [aborted, left, closed] = [abort.signal, undefined, undefined]
      .map((signal) => notes.read("a", { signal }));
    assert(aborted && left && closed);
    for (const data of ["old", "new", "x".repeat(200_000)]) {
      const next = Promise.all([aborted.next(), left.next(), closed.next()]);
      if (data !== "old") await notes.get("a").add(data);
      for (const { value } of await next) assertEquals(value.data, data);
    }
    const waiting = [left.next(), closed.next()] as const;
    const failure = assertRejects(() => aborted.next(), Error, "enough");
    assertEquals(await isSettled(Promise.race(waiting)), false);
    abort.abort(new Error("enough"));
    await Promise.all([failure, left.return?.()]);
    assertEquals((await waiting[0]).done, true);
    await close();
    assertEquals((await waiting[1]).done, true);
  }));

for (
  const [name, codec] of [["bytes", {}], ["JSON", { codec: json() }]] as const
) {
  Deno.test(`a long log is read in pages of ${name}, and the store works beside it`, () =>
    withNotes(async (notes) => {
      for (let i = 0; i < 3; i++) await notes.get("a").fill(100);
      assertEquals(await notes.get("a").set("cold"), ["cold"]);
      const reader = notes.read("a", { follow: false });
      const first = await reader.next();
      await notes.get("a").fill(1);
      const entries = [first.value, ...await Array.fromAsync(reader)];
      assertEquals(
        entries.map(({ data }) => Number(data)),
        Array.from({ length: 300 }, (_, n) => n),
      );
    }, { cluster: "test", ...codec }));
}

Deno.test("lists of the store omit the entries, and find the rows on both sides of them", () =>
  withNotes(async (notes) => {
    const a = notes.get("a");
    await Promise.all([a.add("x", "y"), a.set("\uFFFFz"), a.set("b")]);
    assertEquals(await a.set("a"), ["a", "b", "\uFFFFz"]);
    assertEquals(await a.lastNames(2), ["b", "\uFFFFz"]);
  }));

Deno.test("trimming keeps the positions, and a reader before them learns of it", () =>
  withNotes(async (notes) => {
    const a = notes.get("a");
    await a.add("x", "y", "z");
    const [x, y, z] = (await all(notes)).map(({ cursor }) => cursor);
    await a.trim(2);
    await a.trim(-5);
    assertEquals(await a.range(), [2, 3]);
    assertEquals(await dataOf(notes), ["z"]);
    assertEquals(await dataOf(notes, { after: y }), ["z"]);
    assertEquals(await reasonOf(all(notes, { after: x })), "trimmed");
    await a.trim(99);
    assertEquals(await dataOf(notes, { after: z }), []);
    assertEquals(await a.add("next"), [3]);
    await assertRejects(() => a.trim(1.5), Error, "pass a position");
  }));

Deno.test("store.clear() deletes the log and its key, and old cursors diverge", () =>
  withNotes(async (notes) => {
    const a = notes.get("a");
    await a.fill(100);
    const after = (await all(notes))[0]?.cursor;
    const follower = reasonOf(Array.fromAsync(notes.read("a")));
    await all(notes);
    await a.clear();
    assertEquals(await follower, "diverged");
    await eventually(async () =>
      (await Array.fromAsync(notes.keys())).length === 0
    );
    assertEquals(await a.add("x", "y"), [0, 1]);
    assertEquals(await reasonOf(all(notes, { after })), "diverged");
  }));

Deno.test("a transaction, a throw and a refusal undo the changes of the log", () =>
  withNotes(async (notes) => {
    const a = notes.get("a");
    await a.addAndUndo();
    await assertRejects(() => a.addAndThrow(), Error, "no");
    await assertRejects(() => a.addAndReturnTooMuch(), Error, "return less");
    await assertRejects(
      () => a.addTooMuch(),
      Error,
      "Cannot append to the log",
    );
    await assertRejects(() => a.add("undone", undefined, 1), Error, "use null");
    await a.add("next");
    assertEquals(await dataOf(notes), ["kept", "next"]);
  }));

Deno.test("malformed options are refused at once", () =>
  withNotes((notes) => {
    const read = (options: unknown) => (): unknown =>
      Reflect.apply(notes.read, notes, ["a", options]);
    assertThrows(read({ from: new Date() }), TypeError, "from must be");
    assertThrows(read({ from: -1 }), TypeError, "from must be");
    assertThrows(read({ after: 3 }), TypeError, "the cursor of an entry");
    assertThrows(read({ after: "1-a", from: 1 }), TypeError, "not both");
    assertThrows(read({ follow: "no" }), TypeError, "true or false");
    assertThrows(read(5), TypeError, "pass options");
    assertThrows(() => notes.read(""), TypeError, "as the key");
    return Promise.resolve();
  }));

Deno.test("the types follow the class, and only a log can be read", async () => {
  class Sums extends LogObject<{ readonly sum: number }, string> {
    add(sum: number): void {
      this.log.append({ sum });
    }
    addText(): void {
      // @ts-expect-error -- another type
      this.log.append("1");
    }
  }
  class Plain extends KeyedObject {}
  await using node = createNode({ cluster: "test", storage: memoryStorage() });
  const sums = node.use("sums", objects(Sums));
  const plain = node.use("plain", objects(Plain));
  await node.start();
  await sums.get("a").add(2);
  for await (const { data } of sums.read("a", { follow: false })) {
    assertEquals(data.sum satisfies number, 2);
  }
  // @ts-expect-error -- it is no method
  assertEquals(sums.get("a").log, undefined);
  // @ts-expect-error -- it has no log
  assertThrows(() => plain.read("a"), TypeError, "extends LogObject");
});
