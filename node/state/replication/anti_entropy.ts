/**
 * Fetches the entries that another node has and this one lacks, in one of three ways. The
 * other node chooses it in its answer to a pull:
 *
 * - Pull: the entries that changed since the version vector of this node.
 * - Stream: all entries, for a node that has none.
 * - Comparison: the entries that differ, by a Merkle tree. It is for a node that was away
 *   until other nodes had collected tombstones, for one whose stream was cut, and for a copy
 *   that went wrong.
 */
import { StreamError } from "../../errors.ts";
import type { Question } from "./channel.ts";
import {
  DEPTH,
  type EntrySummary,
  readDigest,
} from "../wire/comparison_messages.ts";
import { MAX_ASKED } from "../store/compare.ts";
import {
  COMPARE,
  DONE,
  EMPTY,
  EQUAL,
  type Head,
  type Page,
  PARTIAL,
  SCAN,
} from "../wire/state_messages.ts";
import type { Store } from "../store/store.ts";

/** Number of pages of a pull that takes long. */
const FEW_PAGES = 4;

/** Options of {@linkcode AntiEntropy}. */
export interface AntiEntropyOptions {
  readonly store: Store;
  /** Asks another node. */
  ask(id: string, question: Question, content: Uint8Array): Promise<Page>;
  /** Asks another node for all entries. */
  askAll(id: string, question: Uint8Array): AsyncIterable<Page>;
  /** Reports a node that holds other entries, though both know the same writes. */
  diverged(id: string): void;
  /** Called after entries have changed. */
  changed(): void;
  /** Called when `isBehind` has become `true`. */
  fellBehind(): void;
  /** Aborts when this node begins to drain: it then fetches no more than one page. */
  readonly draining: AbortSignal;
  /** True if nodes that know the same writes must hold the same entries. */
  readonly isVerified: boolean;
}

/** Brings this node up to date with another one. */
export class AntiEntropy {
  readonly #options: AntiEntropyOptions;
  readonly #store: Store;
  /** `true` while this node fetches all entries. It is no source then. */
  isFetchingAll = false;
  /** `true` during a transfer that takes long. */
  isBehind = false;
  /** `true` once a transfer has succeeded. */
  #hasSynced = false;
  /** Nodes that hold other entries, though both know the same writes. */
  readonly #diverged = new Set<string>();

  constructor(options: AntiEntropyOptions) {
    this.#options = options;
    this.#store = options.store;
  }

  /** Forgets a member that has left. */
  forget(id: string): void {
    this.#diverged.delete(id);
  }

  /**
   * Fetches the missing entries from a node.
   *
   * @throws {SyntaxError} If an answer is malformed. Nothing of it is merged.
   * @throws {DriftError} If an answer has times too far in the future. Nothing of it is merged.
   * @throws {Error} If the node does not answer. The next call, of any node, continues.
   */
  async fetch(id: string): Promise<void> {
    try {
      if (await this.#pull(id, true)) {
        this.isFetchingAll = true;
        // What a stream brought before it was cut may have been deleted since.
        if (this.#store.replicas.isPartial) await this.#compare(id, false);
        else await this.#fetchAll(id);
      }
      if (this.isBehind) {
        // From this pull on, the writes of the other node wait for this one again.
        this.isBehind = false;
        await this.#pull(id, false);
      }
      this.#hasSynced = true;
    } finally {
      this.isFetchingAll = false;
      this.isBehind = false;
    }
  }

  #fallBehind(): void {
    if (this.isBehind) return;
    this.isBehind = true;
    this.#options.fellBehind();
  }

  // -- Pulls --

  /**
   * Pulls the entries that changed since the version vector of this node.
   *
   * @param mayNeedAll True if the other node may propose to send all entries.
   * @returns True if it does.
   */
  async #pull(id: string, mayNeedAll: boolean): Promise<boolean> {
    const store = this.#store;
    const before = store.replicas.versionVector();
    const cursor = new Map(before);
    const isNew = mayNeedAll && (this.#isEmpty() || store.replicas.isPartial);
    const ask = (): Promise<Page> =>
      this.#options.ask(
        id,
        "pull",
        store.askPull(cursor, isNew, this.isBehind),
      );
    let next = ask();
    for (let pages = 1;; pages++) {
      const page = await next;
      const { flags, retired } = page.head;
      const isLong = (flags & (SCAN | COMPARE)) !== 0 || pages === FEW_PAGES;
      if (isLong) this.#fallBehind();
      if ((flags & SCAN) !== 0) return true;
      if ((flags & COMPARE) !== 0) await this.#compare(id, false);
      else if ((flags & EQUAL) !== 0) await this.#verify(id, page, before);
      if ((flags & (COMPARE | EQUAL)) !== 0) return false;
      const isDone = (flags & DONE) !== 0;
      const advances = advance(cursor, page.head);
      if (!isDone && (!advances || page.reader.done)) {
        throw new SyntaxError(
          `Cannot pull from "${id}": its answer never ends`,
        );
      }
      // The next page is in flight while this one is merged.
      if (!isDone) {
        this.#options.draining.throwIfAborted();
        next = ask();
        next.catch(() => {});
      }
      this.#merge(page);
      if (!isDone) continue;
      // Replicas without new writes may have been retired meanwhile: do not add them again.
      for (const [replica, seq] of before) {
        if (cursor.get(replica) === seq) cursor.delete(replica);
      }
      store.complete(cursor, retired);
      return false;
    }
  }

  /** Returns true if this node has no writes of others. */
  #isEmpty(): boolean {
    if (this.#hasSynced) return false;
    const { replicas, self } = this.#store;
    // The vector leaves out retired runs, whose entries may be here.
    if (replicas.retired.size > 0) return false;
    for (const [id, seq] of replicas.versionVector()) {
      if (id !== self.id && seq > 0) return false;
    }
    return true;
  }

  /** Merges a page. Returns the number of entries that changed. */
  #merge(
    { bytes, reader, head }: Page,
    ahead?: number,
    unseen?: Set<string>,
  ): number {
    const changes = this.#store.takePage(
      bytes,
      reader,
      head,
      false,
      ahead,
      unseen,
    );
    if (changes > 0) this.#options.changed();
    return changes;
  }

  /**
   * Checks that a node with the same writes holds the same entries. If not, a copy went wrong,
   * and this node repairs its own by a comparison.
   *
   * @param asked The version vector of this node when it asked.
   */
  async #verify(
    id: string,
    { reader, head }: Page,
    asked: ReadonlyMap<string, number>,
  ): Promise<void> {
    const store = this.#store;
    const { low, high } = readDigest(reader);
    store.complete(new Map(), head.retired);
    const { diverged, isVerified } = this.#options;
    const { replicas } = store;
    // Writes that arrived after the question change the hash of this node.
    const isUnchanged = !replicas.isAhead &&
      isSame(asked, replicas.versionVector());
    if (!isVerified || !isUnchanged) return;
    const own = store.entries.digest();
    if (own.low === low && own.high === high) {
      this.#diverged.delete(id);
      return;
    }
    const isExpected = (head.flags & PARTIAL) !== 0 || replicas.isPartial;
    if (!isExpected && !this.#diverged.has(id)) {
      this.#diverged.add(id);
      diverged(id);
    }
    await this.#compare(id, true);
  }

  // -- Streams --

  /** Fetches all entries. If the stream fails before its first page, pulls bring them. */
  async #fetchAll(id: string): Promise<void> {
    const store = this.#store;
    const old = store.oldWrites();
    let first: Head | null = null;
    const compacted = new Map<string, number>();
    // A page that has waited for room in the stream seems to come from a clock that is behind.
    let ahead = Infinity;
    try {
      for await (const page of this.#options.askAll(id, store.askAll())) {
        first ??= page.head;
        for (const { id, from } of page.head.spans) {
          compacted.set(id, Math.max(from, compacted.get(id) ?? 0));
        }
        ahead = Math.min(ahead, store.aheadOf(page.head));
        this.#merge(page, ahead, old.unseen);
      }
    } catch (error) {
      if (first !== null || !(error instanceof StreamError)) throw error;
    }
    if (first === null) return;
    if (old.dropDeleted(first) > 0) this.#options.changed();
    const known = new Map(first.spans.map(({ id, to }) => [id, to]));
    store.complete(known, first.retired, compacted);
  }

  // -- Comparisons --

  /**
   * Finds the entries that differ, and fetches them.
   *
   * @param repairs True if a copy went wrong. Then this node keeps the entries that the other
   * one lacks, and merges writes that it has had before.
   */
  async #compare(id: string, repairs: boolean): Promise<void> {
    const { head, buckets } = await this.#findDiffering(id);
    await this.#exchange(id, buckets, repairs);
    if (repairs) return;
    // This node has all writes that the other one had at the first answer.
    this.#store.complete(
      new Map(head.spans.map(({ id, to }) => [id, to])),
      head.retired,
      new Map(head.spans.map(({ id, from }) => [id, from])),
    );
  }

  /** Returns the buckets that differ, and the head of the first answer. */
  async #findDiffering(
    id: string,
  ): Promise<{ head: Head; buckets: readonly number[] }> {
    const store = this.#store;
    const { ask, draining } = this.#options;
    let first: Head = EMPTY;
    let differing: number[] = [0];
    for (let level = 0; level < DEPTH && differing.length > 0; level++) {
      const next: number[] = [];
      for (const indices of chunks(differing)) {
        draining.throwIfAborted();
        const question = store.askHashes(level, indices);
        const { head, reader } = await ask(id, "hashes", question);
        if (first === EMPTY) first = head;
        next.push(...store.differing(reader, level, indices));
      }
      differing = next;
    }
    return { head: first, buckets: differing };
  }

  /** Fetches the entries that differ in some buckets. */
  async #exchange(
    id: string,
    buckets: readonly number[],
    repairs: boolean,
  ): Promise<void> {
    const store = this.#store;
    const { ask, changed, draining } = this.#options;
    for (const asked of chunks(buckets, store.bucketsAtOnce)) {
      // Older entries of the other node. It would send them again.
      const outdated: EntrySummary[] = [];
      for (let isDone = false; !isDone;) {
        draining.throwIfAborted();
        const { question, slots } = store.askBuckets(asked, outdated);
        const { bytes, reader, head } = await ask(id, "buckets", question);
        isDone = (head.flags & DONE) !== 0;
        const { changes, refused } = store.takeBuckets(
          bytes,
          reader,
          head,
          slots,
          repairs,
        );
        outdated.push(...refused);
        if (changes > 0) changed();
        else if (!isDone && refused.length === 0) {
          throw new SyntaxError(
            `Cannot compare with "${id}": its answer never ends`,
          );
        }
      }
    }
  }
}

/**
 * Moves a cursor to the end of a page. Returns true if that is further than before.
 *
 * @throws {SyntaxError} If writes between the cursor and the page are missing.
 */
function advance(cursor: Map<string, number>, { spans }: Head): boolean {
  let advances = false;
  for (const { id, from, to } of spans) {
    const before = cursor.get(id) ?? 0;
    if (from > before) {
      throw new SyntaxError(
        `Cannot merge writes of "${id}" after ${from}: those after ${before} are missing`,
      );
    }
    if (to > before) advances = true;
    cursor.set(id, to);
  }
  return advances;
}

/** Splits a list into parts of at most `size` elements. */
function* chunks(
  numbers: readonly number[],
  size = MAX_ASKED,
): Generator<readonly number[]> {
  for (let i = 0; i < numbers.length; i += size) {
    yield numbers.slice(i, i + size);
  }
}

/** Returns true if two version vectors are equal. */
function isSame(
  one: ReadonlyMap<string, number>,
  other: ReadonlyMap<string, number>,
): boolean {
  if (one.size !== other.size) return false;
  for (const [id, seq] of one) if (other.get(id) !== seq) return false;
  return true;
}
