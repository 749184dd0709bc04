/**
 * Stores that write, delete, fetch from each other, restart and collect tombstones, in random
 * orders. In the end all hold the last write of each key, and no deleted key is back. Each key
 * is written by one store.
 */
import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { msgpackr } from "@devts/protocol/msgpackr";
import { ARE_USUAL_SEEDS, testSeeds } from "../../../tests/harness/seeds.ts";
import { Reader } from "../../wire/bytes.ts";
import { type Page, readHead, readPage } from "../wire/state_messages.ts";
import { Store } from "../store/store.ts";
import { AntiEntropy } from "../replication/anti_entropy.ts";
import type { Question } from "../replication/channel.ts";

const CASES = 40;
const IDS = ["a", "b", "c"] as const;
/** Number of entries at the start. It is too high for a pull. */
const FIRST = 400;
const HOUR = 3_600_000;

type Id = typeof IDS[number];

class Stores {
  readonly #stores = new Map<string, Store>();
  readonly #transfers = new Map<string, AntiEntropy>();
  /** Overwritten writes: none of them may come back. */
  readonly #past = new Set<string>();
  /** The latest write of each key. */
  readonly #last = new Map<string, { version: string; value: unknown }>();
  /** Number of answers that arrive before the others are lost. */
  #answers = Infinity;
  #now = 0;
  #runs = 0;
  /** Number of streams that were cut. */
  interrupted = 0;

  constructor() {
    for (const id of IDS) this.#start(id);
    for (let i = 0; i < FIRST; i++) this.write("a", `a ${i}`, i);
    this.send("a", []);
  }

  store(id: Id): Store {
    const store = this.#stores.get(id);
    assert(store);
    return store;
  }

  /** Writes a value, or deletes the key if there is none. */
  write(id: Id, key: string, value?: number): void {
    const store = this.store(id);
    this.#past.add(`${key} ${store.entries.version(key)}`);
    store.log.write(key, value, value === undefined);
    const version = store.entries.version(key) ?? "";
    const last = this.#last.get(key);
    if (!last || last.version < version) {
      this.#last.set(key, { version, value });
    }
  }

  /** Deletes a key, unless the store only has it from an interrupted transfer. */
  remove(id: Id, key: string): void {
    const { entries } = this.store(id);
    const slot = entries.find(key);
    const mark = entries.replicas.at(entries.originAt(slot))?.contiguousSeq ??
      0;
    if (!entries.live.has(key) || entries.seqAt(slot) > mark) return;
    this.write(id, key);
  }

  /** Sends the new writes of a store to others. */
  send(from: Id, to: readonly Id[]): void {
    const delta = this.store(from).log.takeDelta(false)?.slice();
    if (!delta) return;
    for (const id of to) this.store(id).receive(delta.slice(), from);
  }

  /** Fetches from another store, which is lost after some answers. */
  async fetch(to: Id, from: Id, answers: number): Promise<void> {
    this.#answers = answers;
    try {
      await this.#transfers.get(to)?.fetch(from);
    } catch (error) {
      assert(error instanceof Error && error.message === "lost", `${error}`);
    } finally {
      this.#answers = Infinity;
    }
  }

  /** Restarts a store with the entries that it had. */
  restart(id: Id): void {
    const { entries } = this.store(id);
    this.#start(id);
    const store = this.store(id);
    for (
      const { id, contiguousSeq, compactedSeq } of entries.replicas
    ) {
      const replica = store.replicas.restore(id);
      replica.contiguousSeq = contiguousSeq;
      replica.compactedSeq = compactedSeq;
    }
    for (let slot = 0; slot < entries.slots; slot++) {
      const key = entries.keyAt(slot);
      const origin = entries.replicas.at(entries.originAt(slot));
      if (key === undefined || !origin) continue;
      store.entries.merge({
        key,
        replica: store.replicas.restore(origin.id),
        seq: entries.seqAt(slot),
        time: entries.timeAt(slot),
        counter: entries.counterAt(slot),
        isDelete: entries.isTombstone(slot),
        value: entries.valueAt(slot),
        valueSize: 0,
        expires: 0,
      });
    }
  }

  /** Lets an hour pass, and collects tombstones. */
  collect(id: Id): void {
    this.#now += HOUR;
    this.store(id).entries.collectTombstones(1_000 + this.#now);
  }

  /** Lets each store fetch from all others, and checks that they hold the same. */
  async assertSame(): Promise<void> {
    for (let round = 0; round < 3; round++) {
      for (const to of IDS) {
        for (const from of IDS) {
          if (from !== to) await this.fetch(to, from, Infinity);
        }
      }
    }
    for (const id of IDS) {
      const { entries } = this.store(id);
      const wrong = [...this.#last].filter(([key, { value }]) => {
        const found = entries.live.get(key);
        if (found === value) return false;
        // If a tombstone is collected before other stores get it, a write that its store did
        // not know may stay.
        return value !== undefined ||
          this.#past.has(`${key} ${entries.version(key)}`);
      });
      assertEquals(wrong, [], id);
      assertEquals(entries.digest(), this.store("a").entries.digest());
    }
  }

  #start(id: Id): void {
    const store = new Store({
      replica: `${id}@${(++this.#runs).toString(36)}`,
      codec: msgpackr(),
      wallClock: () => 1_000 + this.#now,
      clusterTime: () => 1_000 + this.#now,
      now: () => this.#now,
      // A page has about 20 entries.
      maxValue: 100,
      secret: 0.5,
    });
    this.#stores.set(id, store);
    this.#transfers.set(
      id,
      new AntiEntropy({
        store,
        ask: (id, what, question) => this.#ask(id, what, question),
        askAll: (id, question) => this.#askAll(id, question),
        // A store may collect a tombstone before it gets the write that this deletes.
        diverged: () => {},
        changed: () => {},
        fellBehind: () => {},
        draining: new AbortController().signal,
        isVerified: true,
      }),
    );
  }

  async #ask(id: string, what: Question, question: Uint8Array): Promise<Page> {
    await Promise.resolve();
    if (this.#answers-- <= 0) throw new Error("lost");
    const store = this.#stores.get(id);
    assert(store);
    const isWhole = !this.#transfers.get(id)?.isFetchingAll;
    return readPage(answer(store, what, question, isWhole).slice());
  }

  async *#askAll(id: string, question: Uint8Array): AsyncGenerator<Page> {
    const store = this.#stores.get(id);
    assert(store);
    for (const page of store.server.answerAll(question)) {
      await Promise.resolve();
      if (this.#answers-- <= 0) {
        this.interrupted++;
        throw new Error("lost");
      }
      yield readPage(page);
    }
  }
}

function answer(
  store: Store,
  what: Question,
  question: Uint8Array,
  isWhole: boolean,
): Uint8Array {
  switch (what) {
    case "pull":
      return store.server.answerPull(readHead(new Reader(question)), isWhole);
    case "hashes":
      return store.server.answerHashes(question);
    case "buckets":
      return store.server.answerBuckets(question);
  }
}

testSeeds(
  "AntiEntropy makes stores equal after lost answers, restarts and collected tombstones",
  1,
  async (seed) => {
    const step = fc.record({
      do: fc.constantFrom(
        "write",
        "delete",
        "fetch",
        "fetch",
        "restart",
        "collect",
      ),
      one: fc.constantFrom(...IDS),
      other: fc.constantFrom(...IDS),
      many: fc.nat(40),
    });
    let interrupted = 0;
    await fc.assert(
      fc.property(
        fc.array(step, { minLength: 10, maxLength: 60 }),
        async (steps) => {
          const stores = new Stores();
          for (const { do: what, one, other, many } of steps) {
            if (what === "write" || what === "delete") {
              for (let i = 0; i < 20; i++) {
                const key = many * 10 + i;
                if (what === "write") {
                  stores.write(one, `${one} ${key}`, key + i);
                } else stores.remove(one, `${other} ${key}`);
              }
              // The others get these writes now, or the message is lost.
              stores.send(
                one,
                IDS.filter((id) => id !== one && many % 3 !== 0),
              );
            } else if (what === "restart") stores.restart(one);
            else if (what === "collect") stores.collect(one);
            else if (one !== other) await stores.fetch(one, other, many);
          }
          await stores.assertSame();
          interrupted += stores.interrupted;
        },
      ),
      { seed, numRuns: CASES },
    );
    if (ARE_USUAL_SEEDS) assert(interrupted > CASES / 10, `${interrupted}`);
  },
);

Deno.test("AntiEntropy brings no deleted key back through a node that never got the tombstone", async () => {
  for (const wasThere of [false, true]) {
    const stores = new Stores();
    await stores.fetch("a", "b", Infinity);
    await stores.fetch("b", "a", Infinity);
    if (wasThere) await stores.fetch("c", "a", Infinity);
    // "b" misses the deletion. "c" joins, or returns, after the tombstone was collected.
    stores.remove("a", "a 0");
    stores.collect("a");
    await stores.fetch("c", "a", Infinity);
    assert(!stores.store("c").entries.live.has("a 0"));
    await stores.fetch("b", "c", Infinity);
    assert(!stores.store("b").entries.live.has("a 0"));
    await stores.assertSame();
  }
});
