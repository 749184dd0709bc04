/**
 * A write commits with a majority, so the other replicas may miss it, and a former owner may have left writes
 * on a minority. Anti-entropy makes the replicas of a partition equal again.
 *
 * The owner repairs the keys that it knows to be missing. If it does not know them, as after a failover, it
 * compares the heads of all replicas. Each replica lists the keys that were written since the last comparison,
 * so the next one reads only those.
 *
 * After a comparison, the owner has seen every write since, so it knows whether the replicas are still equal.
 * While they are, it loads keys from its own replica alone.
 */
import { pause } from "@devts/routing/clock";
import { inParallel } from "../../common/in_parallel.ts";
import { isMajority } from "../../common/majority.ts";
import {
  compareVersions,
  NO_VERSION,
  type Version,
} from "../wire/object_versions.ts";
import {
  comparable,
  type Head,
  isDeletion,
  isOk,
  type KeyPage,
} from "../wire/replica.ts";
import {
  type KeyReplication,
  type KeyReplicationContext,
  sendPieces,
} from "./key_replication.ts";
import { MovedError } from "./quorum.ts";
import { isAt, mergeHeads, newestOf, readRows } from "./replica_reads.ts";
import type { WriteNumbers } from "./write_numbers.ts";

/** Pause before the next repair if a replica still misses writes, in ms. */
const RETRY = 1_000;
/** Number of keys that are repaired at the same time. */
const REPAIRS = 32;
/** Time that replicas have to list their keys, in ms. */
const LIST_TIMEOUT = 2_000;
/**
 * A comparison costs two commits on each replica, so a few writes do not start one. These numbers of writes
 * do: `many` at once, and `some` after `calm` ms without a write.
 */
const WRITES = { many: 100_000, some: 256, calm: 10_000 };
/**
 * Intervals at whose end a comparison follows any write, or the removal of a deleted key, in ms. They end at the
 * same time in all partitions of a node, so these share their messages and commits.
 */
const INTERVALS = { write: 3_600_000, removal: 10_000 };

/** What {@linkcode AntiEntropy} needs. */
export interface AntiEntropyContext extends KeyReplicationContext {
  /** This host. */
  readonly self: string;
  readonly numbers: WriteNumbers;
  /** The time of the last tick. */
  readonly ticks: { readonly now: number };
  readonly counters: { repaired: number };
  /** Returns all data of the keys on this host that follow a position. */
  readOwn(partition: number, after: string): Promise<KeyPage>;
}

/** An object in memory, as anti-entropy uses it. */
export interface RepairedObject {
  readonly replicas: KeyReplication;
  /** Sends its missing writes. */
  repair(): void;
}

/** The objects of a partition. */
export interface RepairedObjects {
  readonly inMemory: ReadonlyMap<string, RepairedObject>;
  load(key: string): Promise<RepairedObject>;
}

/** Repairs the replicas of one partition. Only replicas on disks need it. */
export class AntiEntropy {
  readonly #context: AntiEntropyContext;
  readonly #objects: RepairedObjects;
  /** Number of writes before the last comparison. */
  #compared = 0;
  /** Time from which a comparison is due whatever was written, in ms. */
  #compareAt = Infinity;
  /** Earliest time of the next repair, in ms. */
  #repairAt = 0;
  #isInSync = false;
  /** Number of times that the replicas may have diverged. */
  #divergences = 0;

  constructor(context: AntiEntropyContext, objects: RepairedObjects) {
    this.#context = context;
    this.#objects = objects;
  }

  /** `true` if it is time to send missing writes, or to compare the replicas. */
  get isDue(): boolean {
    const { clock, quorum, missing } = this.#context;
    if (clock.now() < this.#repairAt) return false;
    return quorum.next !== null || missing.isRepairable ||
      this.#isComparisonDue;
  }

  /** `true` if all replicas are known to have the same version of each key that is not in memory. */
  get isInSync(): boolean {
    return this.#isInSync;
  }

  /** Notes that the replicas may differ in a key that is not in memory. They are compared once all answer. */
  diverged(): void {
    this.#isInSync = false;
    this.#divergences++;
    this.#compareAt = -Infinity;
  }

  /** Notes that the replicas have removed a deleted key. They keep a tombstone until the next comparison. */
  removed(): void {
    const end = endOfInterval(this.#context.ticks.now, INTERVALS.removal);
    this.#compareAt = Math.min(this.#compareAt, end);
  }

  /** Sends missing writes. Resolves to true if all of `hosts` have everything. */
  async repair(hosts: readonly string[]): Promise<boolean> {
    const { clock, missing, quorum: { failing } } = this.#context;
    const failedBefore = failing.size;
    const isComparisonDue = this.#isComparisonDue;
    const taken = missing.take();
    const gaps = [...taken.values()];
    try {
      await this.#repairKeys(
        gaps.flatMap(({ keys, isAll }) => isAll ? [] : [...keys]),
      );
      if (isComparisonDue || gaps.some(({ isAll }) => isAll)) {
        await this.#compare();
      }
    } catch (error) {
      this.#context.quorum.repairFailedAt = clock.now();
      for (const [host, { keys, isAll }] of taken) {
        missing.add(host, keys, isAll);
      }
      throw error;
    }
    const isDone = await this.#repairObjects(hosts) &&
      hosts.every((host) => !missing.has(host));
    for (const host of failing.keys()) {
      if (!missing.has(host)) failing.delete(host);
    }
    // A replica that can store again gets the rest at once.
    const isBack = failing.size < failedBefore;
    if (!isBack && (!isDone || missing.isRepairable || this.#isComparisonDue)) {
      this.#repairAt = clock.now() + RETRY;
    }
    return isDone;
  }

  /** `true` if all replicas answer, and a comparison would leave the next owner less to compare. */
  get #isComparisonDue(): boolean {
    const { quorum, missing, numbers, ticks: { now } } = this.#context;
    const writes = numbers.last - this.#compared;
    const isDue = now >= this.#compareAt || writes >= WRITES.many ||
      writes >= WRITES.some && now - numbers.lastAt >= WRITES.calm ||
      writes > 0 && now >= endOfInterval(numbers.lastAt, INTERVALS.write);
    return isDue && missing.isEmpty &&
      quorum.members.every((host) => quorum.isAlive(host));
  }

  /** Compares the keys of all replicas, and repairs those that differ. */
  async #compare(): Promise<void> {
    const writes = this.#context.numbers.last;
    const divergences = this.#divergences;
    this.#compareAt = Infinity;
    let isEqual = false;
    try {
      isEqual = await this.#compareUpTo(writes);
      this.#context.quorum.isCompared = true;
    } finally {
      if (isEqual) this.#compared = writes;
      else this.diverged();
      this.#isInSync = divergences === this.#divergences;
    }
  }

  /** Resolves to true if all replicas have all writes up to a number, and have recorded that. */
  async #compareUpTo(writes: number): Promise<boolean> {
    const { quorum, missing } = this.#context;
    // A first write that is under way is on no list yet. After a restore, a replica without it would count it as deleted.
    let hasAll = await this.#repairObjects(quorum.members);
    const compared = await quorum.gather(
      (replica, term) => comparable(replica).compared(term),
      LIST_TIMEOUT,
    );
    // After the same comparison, only keys that were written since then can differ.
    const isNew = new Set([...compared.values()].map(String)).size === 1;
    for (const [host, version] of compared) {
      const isEmpty = compareVersions(version, NO_VERSION) === 0;
      if (isEmpty && !isNew) await this.#fill(host);
    }
    for (let after = "";;) {
      const pages = await quorum.gather(
        (replica, term) => comparable(replica).list(term, "", after, isNew),
        LIST_TIMEOUT,
      );
      // A replica that has not answered may miss everything.
      for (const host of quorum.members) {
        if (pages.has(host) && compared.has(host)) continue;
        missing.add(host, [], true);
        hasAll = false;
      }
      const { heads, end } = mergeHeads(pages);
      if (end === null) {
        const isUnchanged = isNew && after === "";
        return hasAll &&
          (isUnchanged || await this.#setCompared([quorum.epoch, writes]));
      }
      if (!await this.#reconcile(heads, [...pages.keys()])) hasAll = false;
      after = end;
    }
  }

  /** Repairs the keys whose heads differ among `hosts`. Resolves to true if all have them afterwards. */
  async #reconcile(
    heads: ReadonlyMap<string, ReadonlyMap<string, Head>>,
    hosts: readonly string[],
  ): Promise<boolean> {
    const { quorum, missing } = this.#context;
    let hasAll = true;
    const different: string[] = [];
    await inParallel(heads, REPAIRS, async ([key, known]) => {
      const newest = newestOf(known.values());
      const behind = hosts.filter((host) => !isAt(newest, known.get(host)));
      const reached = behind.filter((host) => quorum.canRepair(host, key));
      for (const host of behind) {
        if (reached.includes(host)) continue;
        missing.add(host, [key]);
        hasAll = false;
      }
      // A deleted key is loaded, so that its eviction removes it.
      const isDeleted = isDeletion(newest);
      const isRemoved = compareVersions(newest.version, NO_VERSION) === 0;
      if (reached.length === 0 && (!isDeleted || isRemoved)) return;
      // After a restore, a replica without the key may know of its deletion, which only a load asks.
      const mayBeErased = quorum.isRestoring &&
        reached.some((host) => !known.get(host)?.version[0]);
      const isCopied = !isDeleted && !mayBeErased &&
        await this.#copy(key, newest, known, reached);
      if (!isCopied) different.push(key);
    });
    return await this.#repairKeys(different) && hasAll;
  }

  /** Sends a new replica the keys of this host. If some of them are stale, the comparison finds them. */
  async #fill(host: string): Promise<void> {
    const { quorum, counters, readOwn, self } = this.#context;
    // A former replica may still have keys that were deleted since.
    if (!quorum.copies.includes(self)) return;
    for (let after: string | null = ""; after !== null;) {
      const page = await readOwn(quorum.partition, after);
      await inParallel(page.keys, REPAIRS, async (data) => {
        if (!quorum.canRepair(host, data.key)) return;
        await sendPieces(this.#context, host, { ...data, from: null });
        counters.repaired++;
      });
      const isOver = quorum.isLost || !quorum.isAlive(host) ||
        quorum.failing.has(host);
      after = isOver ? null : page.end;
    }
  }

  /**
   * Sends a key that a majority has to other replicas. Resolves to false if its object has to do that, as the
   * newest version may not be committed.
   */
  async #copy(
    key: string,
    head: Head,
    known: ReadonlyMap<string, Head>,
    targets: readonly string[],
  ): Promise<boolean> {
    const { quorum: { copies }, counters } = this.#context;
    const sources = copies.filter((host) => isAt(head, known.get(host)));
    const isCommitted = isMajority(sources.length, copies.length);
    if (!isCommitted || this.#objects.inMemory.has(key)) return false;
    const rows = await readRows(this.#context, key, head.version, sources);
    if (rows === null) return false;
    const change = { key, from: null, head, rows };
    const results = await Promise.all(
      targets.map((host) => sendPieces(this.#context, host, change)),
    );
    counters.repaired++;
    return results.every((result) => result === "ok");
  }

  /** Resolves to true if all replicas have recorded that they have the same keys. */
  async #setCompared(version: Version): Promise<boolean> {
    const { quorum } = this.#context;
    const answers = await Promise.all(
      quorum.members.map((host) =>
        quorum.ask(
          host,
          (replica, term) => comparable(replica).setCompared(term, version),
        )
      ),
    );
    return answers.every(isOk);
  }

  /** Resolves to true if all replicas have these keys. Notes which ones they still miss. */
  async #repairKeys(keys: Iterable<string>): Promise<boolean> {
    const { quorum, missing, counters } = this.#context;
    let isDone = true;
    await inParallel(new Set(keys), REPAIRS, async (key) => {
      const object = await this.#objects.load(key);
      counters.repaired++;
      const { members } = quorum;
      const version = await this.#repairObject(object, members);
      for (const host of members) {
        if (object.replicas.has(host, version)) continue;
        missing.add(host, [key]);
        isDone = false;
      }
    });
    return isDone;
  }

  /** Resolves to true if `hosts` have all that the objects in memory have written so far. */
  async #repairObjects(hosts: readonly string[]): Promise<boolean> {
    let isDone = true;
    const { inMemory } = this.#objects;
    await inParallel(inMemory.values(), REPAIRS, async (object) => {
      const { replicas } = object;
      if (replicas.isComplete) return;
      const version = await this.#repairObject(object, hosts);
      if (!hosts.every((host) => replicas.has(host, version))) isDone = false;
    });
    return isDone;
  }

  /**
   * Sends the missing writes of an object, and waits for `hosts`. Resolves to the version that these have if
   * they answer: later writes do not count.
   */
  async #repairObject(
    object: RepairedObject,
    hosts: readonly string[],
  ): Promise<Version> {
    const { clock, signal, quorum } = this.#context;
    object.repair();
    const { replicas } = object;
    const { version } = replicas.head;
    const isAwaited = (host: string): boolean =>
      replicas.isAwaited(host, version);
    while (!quorum.isLost && hosts.some(isAwaited)) {
      await pause(clock, 5, signal);
      if (signal.aborted) throw new MovedError();
    }
    return version;
  }
}

function endOfInterval(time: number, interval: number): number {
  return (Math.floor(time / interval) + 1) * interval;
}
