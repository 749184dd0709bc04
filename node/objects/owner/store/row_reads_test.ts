import { assertEquals, assertStringIncludes } from "@std/assert";
import { createNode } from "@devts/devts";
import { memoryStorage } from "../../../storage/mod.ts";
import { Log } from "../../../tests/_support.ts";
import { KeyedObject, objects, type Store } from "../../mod.ts";

type Step = (store: Required<Store>) => unknown;

/** What a method does before its `await`, what another call does meanwhile, and what the method does afterwards. */
type Race = readonly [before: Step, other: Step, after: Step];

/** Runs a race on the rows `a/1` and `a/5`. Returns the error of the method, and whether its last step has changed rows. */
async function run([before, other, after]: Race): Promise<[string, boolean]> {
  const { promise: gate, resolve: open } = Promise.withResolvers<void>();
  class Rows extends KeyedObject {
    fill(): void {
      for (const name of ["a/1", "a/5"]) this.store.set(name, 0);
    }
    async race(): Promise<void> {
      before(this.store);
      await gate;
      after(this.store);
    }
    other(): void {
      other(this.store);
    }
    all(): string {
      return this.store.entries().join();
    }
  }
  await using node = createNode({
    cluster: "t",
    storage: memoryStorage(),
    logger: new Log(),
  });
  const rows = node.use("rows", objects(Rows)).get("key");
  await rows.fill();
  const raced = rows.race().then(() => "", String);
  await rows.other();
  const between = await rows.all();
  open();
  return [await raced, await rows.all() !== between];
}

const get = (name: string): Step => (store) => store.get(name);
const set = (name: string, to = 1): Step => (store) => store.set(name, to);
const remove = (name: string): Step => (store) => store.delete(name);
const list = (range = {}): Step => (store) => store.list("a/", range);
const clear: Step = (store) => store.clear();
const nothing: Step = () => {};
const all = (...steps: Step[]): Step => (store) =>
  steps.forEach((step) => step(store));
const undone = (step: Step): Step => (store) => {
  try {
    store.transaction(() => {
      step(store);
      throw new Error("undo");
    });
  } catch {
    // The method goes on.
  }
};
const many = all(...Array.from({ length: 200 }, (_, n) => get(`b/${n}`)));

const LOST: Readonly<Record<string, Race>> = {
  "a changed row": [get("a/1"), set("a/1"), set("a/1", 2)],
  "the same sum": [get("a/1"), set("a/1"), set("a/1")],
  "a new row": [get("b"), set("b"), (store) => store.set("b", "mine")],
  "a deleted row": [get("a/1"), remove("a/1"), set("a/1")],
  "a deletion": [get("a/1"), set("a/1"), remove("a/1")],
  "many reads": [all(many, get("a/1")), set("a/1"), set("a/1", 2)],
  "its own change": [all(get("a/1"), set("a/1")), set("a/1", 2), set("a/1", 0)],
  "a listed row": [list(), set("a/5"), set("a/5", 2)],
  "the next name": [list({ last: 1 }), set("a/6"), set("a/6", 2)],
  "a clear after a list": [list(), set("a/9"), clear],
};

const SAFE: Readonly<Record<string, Race>> = {
  "a second read": [get("a/1"), set("a/1"), all(get("a/1"), set("a/1", 2))],
  "a second list": [list(), remove("a/1"), all(list(), set("a/1"))],
  "no read": [set("a/1", 3), set("a/1"), set("a/1", 2)],
  "another row": [get("a/1"), set("a/1"), set("a/5")],
  "an unchanged value": [get("a/1"), set("a/1", 0), set("a/1")],
  "a second deletion": [list(), remove("a/1"), all(remove("a/1"), clear)],
  "an append": [list(), set("a/9"), (store) => store.append("a/", 1)],
  "a row behind the page": [list({ first: 1 }), set("a/5"), set("a/5", 2)],
  "its own changes": [list(), nothing, all(set("a/2"), clear, set("a/2", 2))],
  "its own undo": [undone(all(set("b"), get("b"))), nothing, set("b")],
};

Deno.test("a write that would lose an update throws, and changes nothing", async () => {
  for (const [name, race] of Object.entries(LOST)) {
    const [error, hasChanged] = await run(race);
    assertStringIncludes(error, "another call has changed the row", name);
    assertEquals(hasChanged, false, name);
  }
});

Deno.test("methods that await and lose no update may write", async () => {
  for (const [name, race] of Object.entries(SAFE)) {
    assertEquals(await run(race), ["", true], name);
  }
});

Deno.test("the reads of a method do not bind the work that it leaves behind", async () => {
  const [left, busy] = [Promise.withResolvers(), Promise.withResolvers()];
  let later: Promise<void> | undefined;
  class Ticker extends KeyedObject {
    start(): void {
      this.store.get("tick");
      later = left.promise.then(() => this.store.set("tick", 2));
    }
    async wait(): Promise<unknown> {
      this.store.set("tick", 1);
      left.resolve(null);
      await busy.promise;
      return this.store.get("tick");
    }
  }
  await using node = createNode({ cluster: "t", storage: memoryStorage() });
  const ticker = node.use("tickers", objects(Ticker)).get("key");
  await ticker.start();
  const tick = ticker.wait();
  await later;
  busy.resolve(null);
  assertEquals(await tick, 2);
});
