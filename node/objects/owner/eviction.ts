/**
 * Decides which objects of a partition are evicted. Only an idle object is, for one of these reasons:
 *
 * - Nobody has used it for a while.
 * - It is the least recently used one of a memory budget that is exceeded.
 * - It is large, and its class needs the memory for other alarms.
 * - Its class is `SCANNED`, and it has had no second call.
 *
 * The replicas remove an evicted key without data, once no caller can ask for its results.
 */
import type { Clock } from "@devts/routing";
import { outsideRequest } from "../../common/async_context.ts";
import { inParallel } from "../../common/in_parallel.ts";
import type { ObjectCounts } from "../api/counters.ts";
import { SCANNED } from "../api/keyed_object.ts";
import { traitsOf } from "../built_in/traits.ts";
import type { AntiEntropy } from "../replication/anti_entropy.ts";
import { nullIfUnavailable, type Quorum } from "../replication/quorum.ts";
import { compareVersions, NO_VERSION } from "../wire/object_versions.ts";
import { isOk } from "../wire/replica.ts";
import { SMALL_KEY } from "./alarms/alarm_memory.ts";
import type { LiveObject } from "./live_object.ts";
import { costOf, type MemoryBudget } from "./memory/memory_budget.ts";
import { Residence } from "./memory/residence.ts";
import type { ResultSweep } from "./results/result_sweep.ts";

/** Number of objects of a {@linkcode SCANNED} class that wait for their second call. */
const PROBATION = 2;
/** Number of keys that are evicted at the same time. */
const EVICTIONS = 4;
/** Length from which a key deletes its expired results before its eviction, as a sweep would load it again, in bytes. */
const LARGE = 1_048_576;

/** An evicted key whose results callers may still ask for. */
interface EvictedResults {
  /** Time from which they do not, in ms. */
  readonly until: number;
  /** `true` if the key has nothing else, so that the replicas can remove it then. */
  readonly isEmpty: boolean;
}

/** The dependencies of an {@linkcode Eviction}. */
export interface EvictionContext {
  readonly Class: object;
  readonly clock: Clock;
  readonly quorum: Quorum;
  readonly memory: MemoryBudget | undefined;
  readonly counters: ObjectCounts;
  readonly antiEntropy: Pick<AntiEntropy, "diverged" | "removed">;
  readonly sweep: Pick<ResultSweep, "loaded" | "evicted">;
  /** The objects in memory. */
  readonly objects: Map<string, LiveObject>;
  /** The keys whose calls wait for a load or a lease. */
  readonly waiting: { has(key: string): boolean };
  /** The keys whose load has not returned yet. */
  readonly loading: { has(key: string): boolean };
  /** Loads a key until the next eviction. */
  load(key: string): Promise<LiveObject>;
}

/** The eviction of the objects of one partition. */
export class Eviction {
  readonly #context: EvictionContext;
  readonly #evicted = new Map<string, EvictedResults>();
  /** Objects of a {@linkcode SCANNED} class that were called once, the oldest first. */
  readonly #probation = new Set<LiveObject>();
  #cleaning: Promise<void> | null = null;

  constructor(context: EvictionContext) {
    this.#context = context;
  }

  /** Notes that an object has come into memory, which may evict others. */
  loaded(object: LiveObject): void {
    const { Class, sweep } = this.#context;
    this.rest(object);
    this.#evicted.delete(object.key);
    sweep.loaded(object.key);
    // The segments that an object loads must not evict it, nor wait for it.
    const isMain = traitsOf(Class)?.restore?.key === object.key;
    if (SCANNED in Class && !isMain) this.#admitOnProbation(object);
    this.#charge(object);
  }

  /** Notes that a call has found its object in memory. */
  called(object: LiveObject): void {
    if (this.#probation.size > 0) this.#probation.delete(object);
  }

  /** Returns the time from which no caller asks for the results of an evicted key, in ms. */
  resultsNeededUntil(key: string): number {
    return this.#evicted.get(key)?.until ?? -Infinity;
  }

  /** Lets the memory of a class with lanes evict an object early. */
  rest(object: LiveObject): void {
    if (object.store.size <= SMALL_KEY || object.isRunning) return;
    traitsOf(this.#context.Class)?.lanes?.memory.rest(object, () => {
      // An object whose first call has not run yet would be loaded again.
      if (this.#context.waiting.has(object.key) || object.isEmpty) return;
      // If this fails, the regular eviction tries again.
      this.#evict(object, object.used).catch(() => {});
    });
  }

  /** Returns false if {@linkcode clean} has nothing to do. */
  needsCleaning(before: number): boolean {
    for (const { used } of this.#context.objects.values()) {
      if (used <= before) return true;
    }
    return this.#evicted.size > 0;
  }

  /** Evicts objects that were not used since a time. */
  clean(before: number): Promise<void> {
    // While it waits for a host, another run would remove an object that was loaded meanwhile.
    return this.#cleaning ??= this.#clean(before)
      .finally(() => this.#cleaning = null);
  }

  async #clean(before: number): Promise<void> {
    const now = this.#context.clock.now();
    const keys: string[] = [];
    for (const [key, { used }] of this.#context.objects) {
      if (used <= before) keys.push(key);
    }
    for (const [key, { until, isEmpty }] of this.#evicted) {
      if (until > now) continue;
      if (isEmpty) keys.push(key);
      else this.#evicted.delete(key);
    }
    await inParallel(keys, EVICTIONS, async (key) => {
      const object = this.#context.objects.get(key) ??
        await this.#context.load(key).catch(nullIfUnavailable);
      if (object) await this.#evict(object, before);
    });
  }

  /** Counts an object in its memory budget. */
  #charge(object: LiveObject): void {
    const { Class, memory } = this.#context;
    const { restore, lanes } = traitsOf(Class) ?? {};
    // The main key of a queue or a topic bounds its own memory, and its workers would load it again at once.
    if (!memory || restore && (restore.key ?? object.key) === object.key) {
      return;
    }
    // Lanes have their own budget for large keys.
    const maxCost = lanes ? costOf(SMALL_KEY) : Infinity;
    memory.admit();
    object.residence = new Residence(
      memory,
      object.store,
      maxCost,
      () => this.#crowdOut(object),
    );
  }

  /** Begins or continues the eviction of an object whose memory is needed. Returns false if it is busy. */
  #crowdOut(object: LiveObject): boolean {
    const { waiting, loading, counters } = this.#context;
    const { key } = object;
    if (!object.isIdle || waiting.has(key) || loading.has(key)) return false;
    if (object.used > -Infinity) counters.memoryEvictions++;
    object.expire();
    // The request that needs the memory is not that of this object.
    outsideRequest(() => object.runOnIdle());
    // Removing a stored empty key awaits its replicas, which only `clean` may do.
    const evicted = object.isEmpty && isStored(object)
      ? this.clean(-Infinity)
      : this.#evict(object, -Infinity);
    // If this fails, the regular eviction tries again.
    evicted.catch(() => {});
    return true;
  }

  /** Evicts the oldest objects that were called once, to make room for another. */
  #admitOnProbation(object: LiveObject): void {
    const probation = this.#probation;
    for (const oldest of probation) {
      // An object whose first call has not run yet would be loaded again.
      const isBusy = !oldest.isIdle || this.#context.waiting.has(oldest.key);
      if (probation.size < PROBATION || isBusy) break;
      probation.delete(oldest);
      // Removing an empty key awaits its replicas, which only `clean` may do.
      if (this.#context.objects.get(oldest.key) !== oldest || oldest.isEmpty) {
        continue;
      }
      // If this fails, the regular eviction tries again.
      this.#evict(oldest, oldest.used).catch(() => {});
    }
    probation.add(object);
  }

  /** Evicts an object if it is idle, and was not used since a time. */
  async #evict(object: LiveObject, before: number): Promise<void> {
    const { Class, antiEntropy, clock, objects, sweep } = this.#context;
    const isUnused = (): boolean => object.used <= before && object.isIdle;
    if (!isUnused()) return;
    // If that takes time, a later run evicts the object.
    object.runOnIdle();
    if (object.store.size >= LARGE && !object.isPartial) {
      object.deleteExpiredResults();
    }
    const { key, isEmpty, resultsNeededUntil: until } = object;
    const isNeeded = until > clock.now();
    const isRemoved = isEmpty && !isNeeded && isUnused() &&
      object.replicas.isComplete;
    if (isRemoved && isStored(object)) await this.#forget(object);
    // The ownership may have ended meanwhile.
    if (!isUnused() || objects.get(key) !== object) return;
    if (isNeeded) this.#evicted.set(key, { until, isEmpty });
    // The keys of a transient class delete themselves, with their results.
    const isLeft = !isRemoved && !traitsOf(Class)?.isTransient;
    sweep.evicted(key, isLeft ? object.resultsExpiry : Infinity);
    if (!object.replicas.isComplete) antiEntropy.diverged();
    object.leave();
    objects.delete(key);
  }

  /** Lets all replicas remove a deleted key. */
  async #forget({ key, replicas }: LiveObject): Promise<void> {
    const { version } = replicas.head;
    const answers = await Promise.all(
      this.#context.quorum.members.map((host) =>
        this.#context.quorum.ask(
          host,
          (replica, term) => replica.forget(term, key, version),
        )
      ),
    );
    if (answers.every(isOk)) this.#context.antiEntropy.removed();
    else this.#context.antiEntropy.diverged();
  }
}

function isStored({ replicas }: LiveObject): boolean {
  return compareVersions(replicas.head.version, NO_VERSION) !== 0;
}
