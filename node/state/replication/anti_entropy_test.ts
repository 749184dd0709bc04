/** Transfers to a joining node, while other nodes and messages are lost. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { msgpackr } from "@devts/protocol/msgpackr";
import { Reader } from "../../wire/bytes.ts";
import { StreamError } from "../../errors.ts";
import { type Page, readHead, readPage } from "../wire/state_messages.ts";
import { Store } from "../store/store.ts";
import { AntiEntropy } from "./anti_entropy.ts";
import type { Question } from "./channel.ts";

const COUNT = 20_000;
const VALUE = "x".repeat(100);

function store(replica: string, now: () => number): Store {
  return new Store({
    replica,
    codec: msgpackr(),
    wallClock: () => 1_000,
    clusterTime: () => 1_000,
    now,
    maxValue: 10_000,
    secret: 0.5,
  });
}

/** Sends all new writes of a store to others. */
function broadcast(from: Store, to: readonly (Store | undefined)[]): void {
  for (;;) {
    const delta = from.log.takeDelta(false);
    if (!delta) return;
    for (const store of to) store?.receive(delta.slice());
  }
}

/** A joining node, and sources with equal entries. */
class Cluster {
  now = 0;
  joining = this.#store("new@1");
  readonly sources = new Map<string, Store>();
  /** Sources that do not answer. */
  readonly gone = new Set<string>();
  diverged = 0;
  /** Size of all pages with entries, in bytes. */
  bytes = 0;
  /** Called before each page of a stream. */
  sending = (_id: string): void => {};
  readonly draining = new AbortController();
  transfers: AntiEntropy;

  constructor(ids: readonly string[]) {
    const [first = "", ...rest] = ids;
    const source = this.#store(`${first}@1`);
    for (let i = 0; i < COUNT; i++) source.log.write(`key ${i}`, VALUE, false);
    for (let i = 0; i < 100; i++) source.log.write(`key ${i}`, undefined, true);
    this.sources.set(first, source);
    for (const id of rest) this.sources.set(id, this.#store(`${id}@1`));
    broadcast(source, rest.map((id) => this.sources.get(id)));
    this.transfers = this.#transfers();
  }

  #store(replica: string): Store {
    return store(replica, () => this.now);
  }

  #transfers(): AntiEntropy {
    return new AntiEntropy({
      store: this.joining,
      ask: (id, what, question) => this.#ask(id, what, question),
      askAll: (id, question) => this.#askAll(id, question),
      diverged: () => void this.diverged++,
      changed: () => {},
      fellBehind: () => {},
      draining: this.draining.signal,
      isVerified: true,
    });
  }

  /** Restarts the joining node with the entries that it had. */
  restart(): void {
    const { entries } = this.joining;
    this.joining = this.#store("new@2");
    for (const { id, contiguousSeq: mark } of entries.replicas) {
      this.joining.replicas.restore(id).contiguousSeq = mark;
    }
    for (let slot = 0; slot < entries.slots; slot++) {
      const key = entries.keyAt(slot);
      const origin = entries.replicas.at(entries.originAt(slot));
      if (key === undefined || !origin) continue;
      this.joining.entries.merge({
        key,
        replica: this.joining.replicas.restore(origin.id),
        seq: entries.seqAt(slot),
        time: entries.timeAt(slot),
        counter: entries.counterAt(slot),
        isDelete: entries.isTombstone(slot),
        value: entries.valueAt(slot),
        valueSize: 0,
        expires: 0,
      });
    }
    this.transfers = this.#transfers();
  }

  /** Returns the size of a transfer without interruption, in bytes. */
  async whole(): Promise<number> {
    const other = new Cluster([...this.sources.keys()]);
    await other.transfers.fetch(other.first);
    return other.bytes;
  }

  get first(): string {
    const [id = ""] = this.sources.keys();
    return id;
  }

  assertWhole(): void {
    const source = this.sources.get(this.first);
    assertEquals(this.joining.entries.live.size, COUNT - 100);
    assertEquals(this.joining.entries.tombstones, 100);
    assertEquals(this.joining.entries.digest(), source?.entries.digest());
    assertEquals(
      this.joining.replicas.versionVector().get(`${this.first}@1`),
      COUNT + 100,
    );
    assert(!this.joining.replicas.isPartial);
  }

  async #ask(id: string, what: Question, question: Uint8Array): Promise<Page> {
    // Other work has a turn before the answer, as in a network.
    await Promise.resolve();
    const bytes = this.#answer(this.#source(id), what, question).slice();
    if (what === "buckets") this.bytes += bytes.length;
    return readPage(bytes);
  }

  async *#askAll(id: string, question: Uint8Array): AsyncGenerator<Page> {
    for (const page of this.#source(id).server.answerAll(question)) {
      await Promise.resolve();
      this.sending(id);
      this.#source(id);
      this.bytes += page.length;
      yield readPage(page);
    }
  }

  #source(id: string): Store {
    const source = this.sources.get(id);
    if (!source || this.gone.has(id)) {
      throw new StreamError("gone", `${id} is gone`);
    }
    return source;
  }

  #answer(source: Store, what: Question, question: Uint8Array): Uint8Array {
    const asked = readHead(new Reader(question));
    switch (what) {
      case "pull":
        return source.server.answerPull(asked);
      case "hashes":
        return source.server.answerHashes(question);
      case "buckets":
        return source.server.answerBuckets(question);
    }
  }
}

Deno.test("AntiEntropy.fetch() reads all entries of a node, each entry once", async () => {
  const cluster = new Cluster(["a", "b"]);
  await cluster.transfers.fetch("a");
  cluster.assertWhole();
  const least = (COUNT - 100) * VALUE.length;
  assert(cluster.bytes > least && cluster.bytes < 1.5 * least);
  assertEquals(cluster.joining.counters.comparisons, 0);
});

/** Fetches from the first source, which is gone after a number of pages. */
async function interrupt(cluster: Cluster, pages: number): Promise<void> {
  const { first } = cluster;
  let count = 0;
  cluster.sending = () => {
    if (++count > pages) cluster.gone.add(first);
  };
  const cut = cluster.transfers.fetch(first);
  await assertRejects(() => cut, StreamError, "is gone");
  cluster.sending = () => {};
  cluster.gone.clear();
  const known = cluster.joining.replicas.versionVector().get(`${first}@1`);
  assertEquals(known ?? 0, 0);
  assert(cluster.joining.replicas.isPartial);
}

Deno.test("AntiEntropy.fetch() continues where a stream was cut, at any node", async () => {
  for (const next of ["a", "b"]) {
    const cluster = new Cluster(["a", "b"]);
    await interrupt(cluster, 80);
    const { size } = cluster.joining.entries.live;
    assert(size > 0 && size < COUNT / 2);
    // Writes continue meanwhile.
    cluster.sources.get(next)?.log.write("key 5000", "later", false);
    await cluster.transfers.fetch(next);
    assert(!cluster.joining.replicas.isPartial);
    assertEquals(cluster.joining.entries.live.get("key 5000"), "later");
    assertEquals(cluster.joining.entries.live.size, COUNT - 100);
    assert(cluster.bytes <= 1.1 * await cluster.whole());
  }
});

Deno.test("AntiEntropy.fetch() ends after one page when the node drains", async () => {
  const cluster = new Cluster(["a"]);
  await interrupt(cluster, 20);
  const { size } = cluster.joining.entries.live;
  cluster.draining.abort(new Error("it drains"));
  const fetched = cluster.transfers.fetch("a");
  await assertRejects(() => fetched, Error, "it drains");
  assertEquals(cluster.joining.entries.live.size, size);
});

Deno.test("AntiEntropy.fetch() merges nothing of a malformed page", async () => {
  const cluster = new Cluster(["a", "b"]);
  const faulty = cluster.sources.get("a");
  assert(faulty);
  const answer = faulty.server.answerAll.bind(faulty.server);
  faulty.server.answerAll = function* (question) {
    for (const page of answer(question)) yield page.slice(0, -1);
    return undefined;
  };
  await assertRejects(() => cluster.transfers.fetch("a"), SyntaxError);
  assertEquals(cluster.joining.entries.live.size, 0);
  await cluster.transfers.fetch("b");
  cluster.assertWhole();
});

Deno.test("AntiEntropy.fetch() works between two nodes that both have many entries of their own", async () => {
  const cluster = new Cluster(["a"]);
  const a = cluster.sources.get("a");
  assert(a);
  for (let i = 0; i < COUNT; i++) {
    cluster.joining.log.write(`own ${i}`, VALUE, false);
  }
  // Without the stream, pulls bring the entries.
  a.server.answerAll = () => {
    throw new StreamError("unhandled", "it does not handle the name");
  };
  await cluster.transfers.fetch("a");
  assertEquals(
    cluster.joining.replicas.versionVector().get("a@1"),
    COUNT + 100,
  );
  assertEquals(cluster.joining.entries.live.size, 2 * COUNT - 100);
});

Deno.test("AntiEntropy.fetch() includes the writes and deletions that the sources make meanwhile", async () => {
  const cluster = new Cluster(["a", "b"]);
  const [a, b] = [cluster.sources.get("a"), cluster.sources.get("b")];
  assert(a && b);
  let n = 0;
  cluster.sending = () => {
    for (const source of [a, b]) {
      source.log.write(`live ${n++}`, n, false);
      source.log.write(`key ${997 * n % COUNT}`, undefined, true);
    }
    for (const [from, to] of [[a, b], [b, a]] as const) {
      const delta = from.log.takeDelta(false);
      if (delta) to.receive(delta.slice());
    }
  };
  await cluster.transfers.fetch("a");
  await cluster.transfers.fetch("b");
  assertEquals(cluster.joining.entries.digest(), a.entries.digest());
  assertEquals(b.entries.digest(), a.entries.digest());
});

Deno.test("AntiEntropy.fetch() reports and repairs entries that differ though both nodes know the same writes", async () => {
  for (const isMissingHere of [true, false]) {
    const cluster = new Cluster(["a"]);
    await cluster.transfers.fetch("a");
    const source = cluster.sources.get("a");
    assert(source);
    const victim = isMissingHere ? cluster.joining : source;
    victim.entries.drop(victim.entries.find("key 777"));
    await cluster.transfers.fetch("a");
    assertEquals(cluster.diverged, 1);
    await cluster.transfers.fetch("a");
    assertEquals(cluster.joining.entries.live.get("key 777"), VALUE);
    // It is reported once until both are equal again.
    assertEquals(cluster.diverged, 1);
    if (isMissingHere) cluster.assertWhole();
  }
});

/** Returns a joining node that has restarted after a number of pages. */
async function restarted(pages: number): Promise<Cluster> {
  const cluster = new Cluster(["a", "b", "c"]);
  await interrupt(cluster, pages);
  cluster.restart();
  return cluster;
}

Deno.test("AntiEntropy.fetch() continues with the entries that it had before a restart", async () => {
  for (const pages of [40, 150]) {
    const cluster = await restarted(pages);
    const { bytes } = cluster;
    const had = cluster.joining.entries.live.size;
    assert(had > 0 && had < COUNT - 100, `${had}`);
    await cluster.transfers.fetch("b");
    const source = cluster.sources.get("a");
    assertEquals(cluster.joining.entries.digest(), source?.entries.digest());
    assertEquals(
      cluster.joining.replicas.versionVector().get("a@1"),
      COUNT + 100,
    );
    assert(!cluster.joining.replicas.isPartial);
    const whole = await cluster.whole();
    const share = 1 - had / (COUNT - 100);
    const after = cluster.bytes - bytes;
    assert(after <= (share + 0.02) * whole, `${after} of ${whole}, ${share}`);
    await cluster.transfers.fetch("a");
    assertEquals(cluster.diverged, 0);
  }
});

Deno.test("AntiEntropy.fetch() after a restart brings no key back that was deleted meanwhile", async () => {
  const cluster = await restarted(120);
  const [a, b, c] = [..."abc"].map((id) => cluster.sources.get(id));
  assert(a && b && c);
  const deleted = [...cluster.joining.entries.live.keys()].slice(0, 50);
  for (const key of deleted) a.log.write(key, undefined, true);
  const delta = a.log.takeDelta(false);
  assert(delta);
  for (const source of [b, c]) source.receive(delta.slice());
  // The sources have collected the tombstones.
  cluster.now += 3_600_000;
  for (const source of [a, b, c]) source.entries.collectTombstones(910_000);
  assertEquals(a.entries.tombstones, 0);
  await cluster.transfers.fetch("a");
  for (const key of deleted) assert(!cluster.joining.entries.live.has(key));
  assertEquals(cluster.joining.entries.digest(), a.entries.digest());
  await cluster.transfers.fetch("b");
  assertEquals(cluster.diverged, 0);
});

Deno.test("AntiEntropy.fetch() after a restart reads no entry again, though there are new writes", async () => {
  const cluster = await restarted(120);
  const had = cluster.joining.entries.live.size;
  const b = cluster.sources.get("b");
  assert(b);
  for (let i = 0; i < 3_000; i++) b.log.write(`live ${i}`, i, false);
  const { sources, joining } = cluster;
  broadcast(b, [sources.get("a"), sources.get("c"), joining]);
  assertEquals(
    cluster.joining.replicas.versionVector().get("b@1"),
    3_000,
  );
  const before = cluster.bytes;
  await cluster.transfers.fetch("a");
  assertEquals(cluster.joining.entries.digest(), b.entries.digest());
  const [after, whole] = [cluster.bytes - before, await cluster.whole()];
  assert(after <= 0.65 * whole, `${after} of ${whole}, ${had}`);
});
