/**
 * A partition that this node owns: the keys of one part of all hashes. It loads objects at their
 * first call, lets idle ones leave memory, and repairs copies that lack something.
 */
import { pause } from "@devts/routing/clock";
import { compareText } from "../../storage/sorted_rows.ts";
import type { Reply } from "../wire/call_messages.ts";
import {
  compareVersions,
  NO_VERSION,
  type Version,
} from "../wire/object_versions.ts";
import type { DiskReplica } from "../replica/disk_replica.ts";
import type { KeySize } from "../counters.ts";
import {
  type Alarm,
  type Answer,
  type Head,
  isOk,
  type Row,
} from "../wire/replica.ts";
import { LiveObject, type LiveObjectContext } from "./live_object.ts";
import {
  type Hosts,
  MovedError,
  movedOr,
  OutageError,
  Quorum,
  type QuorumContext,
} from "../replication/quorum.ts";
import { MissingKeys } from "../replication/missing_keys.ts";
import { sendPieces } from "../replication/key_replication.ts";
import type { CallId } from "./results.ts";
import { WriteNumbers } from "../replication/write_numbers.ts";

/** Maximum number of calls of a key that wait until it is loaded, or until most copies answer. */
const MAX_WAITING = 1_000;
/** Time after which a watcher asks again, in ms. */
const WATCH_TIMEOUT = 5_000;
/** Pause before a key is loaded again whose rows no host has returned, in ms. */
const RETRY = 50;
/** Pause before the next repair if a host still lacks something, in ms. */
const REPAIR_RETRY = 1_000;
/** Number of keys that are repaired at the same time. */
const REPAIRS = 32;
/** Time that hosts have to list their keys before they are compared again, in ms. */
const LIST_TIMEOUT = 2_000;
/** Time without writes, in ms, and number of writes, after which the copies are compared. */
const COMPARE_AFTER = { calm: 10_000, writes: 100_000 };

/** What all partitions of a node have in common. */
export interface PartitionContext
  extends Omit<LiveObjectContext, "quorum" | "numbers" | "missing"> {
  readonly hosts: QuorumContext;
  readonly counters: { loaded: number; repaired: number };
  /** Reads the keys on this host: see {@linkcode Copies.read}. */
  readonly readOwn: DiskReplica["read"];
}

/** A partition that this node owns. */
export class OwnedPartition {
  readonly quorum: Quorum;
  /** `true` while copies are repaired, or the partition is handed over. */
  isBusy = false;
  readonly #context: PartitionContext;
  readonly #live: LiveObjectContext;
  readonly #numbers: WriteNumbers;
  readonly #missing: MissingKeys;
  readonly #objects = new Map<string, LiveObject>();
  readonly #loading = new Map<string, Promise<LiveObject>>();
  /** Number of calls of each key that wait for its copies. */
  readonly #waiting = new Map<string, number>();
  #cleaning: Promise<void> | null = null;
  /** `nested`: calls are only let in if a method that runs may have made them. */
  #closing: "no" | "nested" | "yes" = "no";
  /** Number of writes before the last comparison of all copies. */
  #compared = 0;
  /** Time of the next repair, in ms. */
  #repairAt = 0;

  constructor(
    context: PartitionContext,
    partition: number,
    epoch: number,
    hosts: Hosts,
    isFree: boolean,
  ) {
    this.#context = context;
    const quorum = this.quorum = new Quorum(
      context.hosts,
      partition,
      epoch,
      hosts,
      isFree,
    );
    const numbers = this.#numbers = new WriteNumbers(epoch, context.ticks);
    const missing = this.#missing = new MissingKeys(quorum);
    this.#live = { ...context, quorum, numbers, missing };
    quorum.seal();
  }

  /** Number of objects in memory. */
  get size(): number {
    return this.#objects.size;
  }

  /** Returns the length of the data of all objects in memory. */
  *sizes(): Generator<KeySize> {
    for (const [key, { replicas }] of this.#objects) {
      yield { key: this.#live.nameOf(key), size: replicas.head.size };
    }
  }

  /** Returns the alarm of an object in memory, 0 if it has none, and `undefined` for other keys. */
  alarmOf(key: string): number | undefined {
    const object = this.#objects.get(key);
    return object && (object.alarm ?? 0);
  }

  /** Returns true if it is time to give hosts what they lack, or to compare the copies. */
  get needsRepair(): boolean {
    if (this.#context.clock.now() < this.#repairAt) return false;
    return this.quorum.next !== null || this.#missing.isRepairable ||
      this.#isUncompared;
  }

  /**
   * Returns true if all hosts answer, and there were many writes or none for a while. Then the next
   * owner has less to compare.
   */
  get #isUncompared(): boolean {
    const writes = this.#numbers.last - this.#compared;
    if (writes === 0 || !this.#missing.isEmpty) return false;
    const { calm, writes: many } = COMPARE_AFTER;
    const isDue = writes >= many ||
      this.#context.ticks.now - this.#numbers.lastAt >= calm;
    return isDue &&
      this.quorum.members.every((host) => this.quorum.isAlive(host));
  }

  /**
   * Calls a method. `now` is a time after the call has arrived from another node; it is missing if this
   * node makes the call.
   */
  call(
    key: string,
    id: CallId,
    method: string,
    args: readonly unknown[],
    now?: number,
  ): Reply | Promise<Reply> {
    const object = this.#objects.get(key);
    const isOwn = now === undefined;
    if (!this.#admits(object, isOwn)) return "moved";
    now ??= this.#context.hosts.clock.now();
    this.quorum.keepLease(now);
    // The function is not here, as each call would allocate memory for what it needs.
    return object && this.quorum.hasLease(now)
      ? object.call(id, method, args)
      : this.#callOnceSure(key, id, method, args, isOwn);
  }

  /** Returns what a new watcher gets first: see {@linkcode LiveObject.watch}. */
  watch(key: string, register: () => boolean): Promise<Reply> {
    if (!this.#admits(null, false)) return Promise.resolve("moved");
    const use = (object: LiveObject): Reply | Promise<Reply> =>
      object.watch(register);
    return this.#with(key, use, WATCH_TIMEOUT, false);
  }

  /** Calls `onAlarm` of a key. Resolves to false if it has to be called again. */
  async ring(key: string, at: number): Promise<boolean> {
    if (!this.#admits(null, false)) return this.quorum.isLost;
    for (;;) {
      try {
        return await (await this.load(key)).ring(at);
      } catch (error) {
        if (error instanceof MovedError) return true;
        if (!(error instanceof OutageError)) throw error;
      }
    }
  }

  /** Returns the object of a key. */
  load(key: string): Promise<LiveObject> {
    const object = this.#objects.get(key);
    if (object) return Promise.resolve(object);
    let loading = this.#loading.get(key);
    if (loading) return loading;
    loading = this.#read(key).finally(() => this.#loading.delete(key));
    loading.catch(() => {});
    this.#loading.set(key, loading);
    return loading;
  }

  /**
   * Returns the next keys with data that begin with `start`, in the order of their UTF-8. There are no
   * more if it is empty.
   */
  async keys(start: string, after: string): Promise<string[]> {
    for (let last = after;;) {
      const { heads, end } = await this.#list({ start, after: last });
      if (end === null) return [];
      const keys = [...heads].filter(([, hosts]) => {
        const { size, alarm } = newestOf(hosts.values());
        return size > 0 || alarm > 0;
      }).map(([key]) => key);
      if (keys.length > 0) return keys;
      last = end;
    }
  }

  /** Returns all alarms up to a time. */
  async alarms(until: number): Promise<readonly Alarm[]> {
    const lists = await this.quorum.gather((copies, term) =>
      readAll((after: Alarm | null) => copies.alarms(term, after, until))
    );
    return [...lists.values()].flat();
  }

  /** Changes the hosts. */
  configure(hosts: Hosts): void {
    const before = this.quorum.members;
    this.quorum.configure(hosts);
    this.#missing.follow(before);
    for (const object of this.#objects.values()) object.repair();
  }

  /** Completes the copies of objects in memory, as their hosts may be back. */
  catchUp(): void {
    for (const object of this.#objects.values()) {
      if (!object.replicas.isComplete) object.repair();
    }
  }

  /** Gives copies what they lack. Resolves to true if all of some hosts have everything. */
  async repair(hosts: readonly string[]): Promise<boolean> {
    await this.quorum.opened();
    const { failing } = this.quorum;
    const before = failing.size;
    const isUncompared = this.#isUncompared;
    const missing = this.#missing.take();
    const lacks = [...missing.values()];
    try {
      await this.#repairKeys(
        lacks.flatMap(({ keys, isAll }) => isAll ? [] : [...keys]),
      );
      if (isUncompared || lacks.some(({ isAll }) => isAll)) {
        await this.#compare();
      }
    } catch (error) {
      for (const [host, { keys, isAll }] of missing) {
        this.#missing.add(host, keys, isAll);
      }
      throw error;
    }
    const isComplete = await this.#complete(hosts);
    const isDone = isComplete &&
      hosts.every((host) => !this.#missing.has(host));
    for (const host of failing.keys()) {
      if (!this.#missing.has(host)) failing.delete(host);
    }
    // A host that can store again gets the rest at once.
    const isBack = failing.size < before;
    if (!isBack && (!isDone || this.#missing.isRepairable)) {
      this.#repairAt = this.#context.clock.now() + REPAIR_RETRY;
    }
    return isDone;
  }

  /** Lets objects leave memory that were not used since a time. */
  clean(before: number): Promise<void> {
    // While it waits for a host, another run would remove an object that was loaded meanwhile.
    return this.#cleaning ??= this.#clean(before)
      .finally(() => this.#cleaning = null);
  }

  async #clean(before: number): Promise<void> {
    for (const [key, object] of this.#objects) {
      if (object.used > before || !object.isIdle) continue;
      // If that takes time, the object leaves in a later run.
      object.rest();
      const isForgotten = object.isIdle && object.isDeleted &&
        object.replicas.isComplete;
      if (isForgotten) await this.#forget(key, object);
      if (!object.isIdle || object.used > before) continue;
      // It may have left in the meantime, and be loaded again.
      if (this.#objects.get(key) !== object) continue;
      object.leave();
      this.#objects.delete(key);
    }
  }

  /** Returns true if a method has not returned yet. */
  get isRunning(): boolean {
    return this.#objects.values().some((object) => object.isRunning);
  }

  /** Waits until the methods that run now have returned, or `isUrgent` is true. Others can begin meanwhile. */
  async returned(isUrgent: () => boolean): Promise<void> {
    const calls = [...this.#objects.values()]
      .flatMap(({ running }) => [...running]);
    await this.#until(() =>
      isUrgent() || calls.every(({ hasReturned }) => hasReturned)
    );
  }

  /**
   * Takes no more calls, and waits for those that run. For half of the time, these can call other methods.
   * Returns false if some have not ended.
   */
  async close(timeout: number): Promise<boolean> {
    this.#closing = "nested";
    await this.#until(() => !this.isRunning, timeout / 2);
    this.#closing = "yes";
    const isDone = (): boolean =>
      this.#objects.values().every(({ isSettled }) => isSettled);
    await this.#until(isDone, timeout / 2);
    return isDone();
  }

  /** Takes calls again after `close`. */
  reopen(): void {
    this.#closing = "no";
  }

  /** Ends the ownership. */
  lose(): void {
    this.quorum.lose();
    for (const object of this.#objects.values()) object.leave();
    this.#objects.clear();
  }

  /** Waits until a condition holds, the time is over, or the ownership ends. */
  async #until(isDone: () => boolean, timeout = Infinity): Promise<void> {
    const { clock, signal } = this.#context;
    const end = clock.now() + timeout;
    while (!isDone() && !this.quorum.isLost && !signal.aborted) {
      if (clock.now() >= end) return;
      await pause(clock, 5, signal);
    }
  }

  #callOnceSure(
    key: string,
    id: CallId,
    method: string,
    args: readonly unknown[],
    isOwn: boolean,
  ): Promise<Reply> {
    const use = (object: LiveObject): Reply | Promise<Reply> =>
      object.call(id, method, args);
    return this.#with(key, use, id.timeout, isOwn);
  }

  /** `isOwn`: this node makes the call, perhaps in a method that runs. */
  #admits(object: LiveObject | null | undefined, isOwn: boolean): boolean {
    if (this.quorum.isLost || this.#closing === "yes") return false;
    return this.#closing === "no" || isOwn || object?.isRunning === true;
  }

  /** Returns the object of a key, or `null` if most copies do not answer. */
  async #loadOnceSure(key: string): Promise<LiveObject | null> {
    try {
      const object = await this.load(key);
      // After a pause, another node may be the owner. Then nothing should run here.
      if (!this.quorum.hasLease()) await this.quorum.confirm();
      return object;
    } catch (error) {
      if (error instanceof OutageError) return null;
      throw error;
    }
  }

  /** Uses the object of a key once most copies answer, unless that takes too long. */
  async #with(
    key: string,
    use: (object: LiveObject) => Reply | Promise<Reply>,
    timeout: number,
    isOwn: boolean,
  ): Promise<Reply> {
    const waiting = this.#waiting.get(key) ?? 0;
    if (waiting >= MAX_WAITING) return "full";
    this.#waiting.set(key, waiting + 1);
    const { clock } = this.#context;
    const end = clock.now() + timeout;
    try {
      for (;;) {
        const object = await this.#loadOnceSure(key);
        // Its caller has got an error, and may have done something else instead.
        if (clock.now() > end) return "late";
        if (!this.#admits(object, isOwn)) return "moved";
        if (object && this.#objects.get(key) === object) return use(object);
      }
    } catch (error) {
      return movedOr(error);
    } finally {
      const left = (this.#waiting.get(key) ?? 1) - 1;
      if (left > 0) this.#waiting.set(key, left);
      else this.#waiting.delete(key);
    }
  }

  /** Reads a key from most copies. */
  async #read(key: string): Promise<LiveObject> {
    await this.quorum.opened();
    const { counters, clock, signal } = this.#context;
    counters.loaded++;
    const heads = await this.quorum.gather((copies, term) =>
      copies.head(term, key)
    );
    const { copies } = this.quorum;
    // Nothing is taken from hosts that are only getting their copies.
    const known = copies.flatMap((host) => heads.get(host) ?? []);
    const head = newestOf(known);
    const sources = copies.filter((host) => {
      const version = heads.get(host)?.version;
      return version && compareVersions(version, head.version) === 0;
    });
    const rows = await this.#rows(key, head.version, sources);
    if (rows === null) {
      await pause(clock, RETRY, signal);
      throw new OutageError();
    }
    if (this.quorum.isLost) throw new MovedError();
    const held = new Map<string, Version>();
    for (const [host, { version }] of heads) held.set(host, version);
    const object = new LiveObject(this.#live, key, { head, rows, held });
    this.#objects.set(key, object);
    return object;
  }

  /** Reads the rows of a version. Resolves to `null` if no host returns all of them. */
  async #rows(
    key: string,
    version: Version,
    sources: readonly string[],
  ): Promise<readonly Row[] | null> {
    if (compareVersions(version, NO_VERSION) === 0) return [];
    const { self } = this.#context.hosts;
    const nearest = sources.toSorted((a, b) =>
      Number(b === self) - Number(a === self)
    );
    for (const host of nearest) {
      const answer = await this.quorum.ask(
        host,
        (copies, term) =>
          readAll((after: Row | null) =>
            copies.rows(term, key, version, after?.[0] ?? "")
          ),
      );
      if (isOk(answer)) return answer.ok;
    }
    return null;
  }

  /** Resolves to true if hosts have all that the objects in memory have written so far. */
  async #complete(hosts: readonly string[]): Promise<boolean> {
    let isDone = true;
    await inParallel(this.#objects.values(), async (object) => {
      const { replicas } = object;
      if (replicas.isComplete) return;
      const version = await this.#repairObject(object, hosts);
      if (!hosts.every((host) => replicas.has(host, version))) isDone = false;
    });
    return isDone;
  }

  /**
   * Sends what copies of an object lack, and waits for some of their hosts. Resolves to the version that
   * these have if they answer: later writes do not count.
   */
  async #repairObject(
    object: LiveObject,
    hosts: readonly string[],
  ): Promise<Version> {
    const { clock, signal } = this.#context;
    object.repair();
    const { replicas } = object;
    const { version } = replicas.head;
    const isAwaited = (host: string): boolean =>
      replicas.isAwaited(host, version);
    while (!this.quorum.isLost && hosts.some(isAwaited)) {
      await pause(clock, 5, signal);
      if (signal.aborted) throw new MovedError();
    }
    return version;
  }

  /**
   * Compares the keys of all hosts, and repairs those that differ. After an earlier comparison, only keys
   * that were written since then can differ.
   */
  async #compare(): Promise<void> {
    const writes = this.#numbers.last;
    const version: Version = [this.quorum.epoch, writes];
    const compared = await this.quorum.gather(
      (copies, term) => copies.compared(term),
      LIST_TIMEOUT,
    );
    const isNew = new Set([...compared.values()].map(String)).size === 1;
    for (const [host, version] of compared) {
      const isEmpty = compareVersions(version, NO_VERSION) === 0;
      if (isEmpty && !isNew) await this.#fill(host);
    }
    const range = { start: "", isNew, grace: LIST_TIMEOUT };
    let hasAll = true;
    let isEqual = isNew;
    for (let after = "";;) {
      const { heads, end, hosts } = await this.#list({ ...range, after });
      // A host that has not answered may lack everything.
      for (const host of this.quorum.members) {
        if (hosts.includes(host) && compared.has(host)) continue;
        this.#missing.add(host, [], true);
        hasAll = false;
      }
      if (end === null) {
        const isSafe = hasAll &&
          (isEqual || await this.#setCompared(version));
        if (isSafe) this.#compared = writes;
        return;
      }
      isEqual = false;
      const different: string[] = [];
      await inParallel(heads, async ([key, known]) => {
        const newest = newestOf(known.values());
        const old = hosts.filter((host) => !isAt(newest, known.get(host)));
        const lacking = old.filter((host) => this.quorum.canRepair(host, key));
        for (const host of old) {
          if (lacking.includes(host)) continue;
          this.#missing.add(host, [key]);
          hasAll = false;
        }
        const isDeleted = newest.size === 0 && newest.alarm === 0;
        const isForgotten = compareVersions(newest.version, NO_VERSION) === 0;
        if (lacking.length === 0 && (!isDeleted || isForgotten)) return;
        const isCopied = !isDeleted &&
          await this.#copy(key, newest, known, lacking);
        if (!isCopied) different.push(key);
      });
      if (!await this.#repairKeys(different)) hasAll = false;
      after = end;
    }
  }

  /** Sends a new host the keys on this one. If some of them are old, the comparison finds them. */
  async #fill(host: string): Promise<void> {
    const { counters, readOwn } = this.#context;
    const { partition } = this.quorum;
    for (let after: string | null = ""; after !== null;) {
      const page = await readOwn(partition, after);
      await inParallel(page.keys, async (data) => {
        if (!this.quorum.canRepair(host, data.key)) return;
        const change = { ...data, from: null };
        await sendPieces(this.#live, host, change);
        counters.repaired++;
      });
      const isOver = this.quorum.isLost || !this.quorum.isAlive(host) ||
        this.quorum.failing.has(host);
      after = isOver ? null : page.end;
    }
  }

  /**
   * Gives hosts a key that most copies have. Resolves to false if its object has to do that, as nobody
   * knows whether the newest version was acknowledged.
   */
  async #copy(
    key: string,
    head: Head,
    known: ReadonlyMap<string, Head>,
    lacking: readonly string[],
  ): Promise<boolean> {
    const { quorum } = this;
    const { copies } = quorum;
    const sources = copies.filter((host) => isAt(head, known.get(host)));
    if (2 * sources.length <= copies.length || this.#objects.has(key)) {
      return false;
    }
    const rows = await this.#rows(key, head.version, sources);
    if (rows === null) return false;
    const { counters } = this.#context;
    const change = { key, from: null, head, rows };
    const results = await Promise.all(
      lacking.map((host) => sendPieces(this.#live, host, change)),
    );
    counters.repaired++;
    return results.every((result) => result === "ok");
  }

  /** Resolves to true if all hosts have noted that they have the same keys. */
  async #setCompared(version: Version): Promise<boolean> {
    const answers = await Promise.all(
      this.quorum.members.map((host) =>
        this.quorum.ask(
          host,
          (copies, term) => copies.setCompared(term, version),
        )
      ),
    );
    return answers.every(isOk);
  }

  /** Resolves to true if all hosts have these keys. Notes what others lack. */
  async #repairKeys(keys: Iterable<string>): Promise<boolean> {
    let isDone = true;
    await inParallel(new Set(keys), async (key) => {
      const object = await this.load(key);
      this.#context.counters.repaired++;
      const { members } = this.quorum;
      const version = await this.#repairObject(object, members);
      for (const host of members) {
        if (object.replicas.has(host, version)) continue;
        this.#missing.add(host, [key]);
        isDone = false;
      }
    });
    return isDone;
  }

  /**
   * Returns a page of the heads on all hosts that answer, in the order of the keys. `end` is its
   * last key, or `null` if there are no more.
   */
  async #list({ start, after, isNew = false, grace }: {
    readonly start: string;
    readonly after: string;
    readonly isNew?: boolean;
    readonly grace?: number;
  }): Promise<{
    readonly heads: ReadonlyMap<string, ReadonlyMap<string, Head>>;
    readonly end: string | null;
    readonly hosts: readonly string[];
  }> {
    const pages = await this.quorum.gather(
      (copies, term) => copies.list(term, start, after, isNew),
      grace,
    );
    // Each host has returned all its keys up to its last one.
    let end: string | null = null;
    for (const page of pages.values()) {
      const last = page.at(-1)?.[0];
      if (last === undefined) continue;
      if (end === null || compareText(last, end) < 0) end = last;
    }
    const heads = new Map<string, Map<string, Head>>();
    for (const [host, page] of pages) {
      for (const [key, head] of page) {
        if (end === null || compareText(key, end) > 0) break;
        const known = heads.get(key) ?? new Map<string, Head>();
        heads.set(key, known.set(host, head));
      }
    }
    return { heads, end, hosts: [...pages.keys()] };
  }

  async #forget(key: string, { replicas }: LiveObject): Promise<void> {
    const { version } = replicas.head;
    if (compareVersions(version, NO_VERSION) === 0) return;
    await Promise.all(
      this.quorum.members.map((host) =>
        this.quorum.ask(
          host,
          (copies, term) => copies.forget(term, key, version),
        )
      ),
    );
  }
}

/** Works on all items, a few at the same time. */
async function inParallel<T>(
  items: Iterable<T>,
  work: (item: T) => Promise<void>,
): Promise<void> {
  const left = [...items];
  const next = async (): Promise<void> => {
    for (let item = left.pop(); item !== undefined; item = left.pop()) {
      await work(item);
    }
  };
  await Promise.all(Array.from({ length: REPAIRS }, next));
}

/** Returns true if a host has listed a key with the version of a head. */
function isAt({ version }: Head, known: Head | undefined): boolean {
  return known !== undefined && compareVersions(known.version, version) === 0;
}

function newestOf(heads: Iterable<Head>): Head {
  let newest: Head = { version: NO_VERSION, size: 0, alarm: 0 };
  for (const head of heads) {
    if (compareVersions(head.version, newest.version) > 0) newest = head;
  }
  return newest;
}

/** Reads pages until one is empty. */
async function readAll<T>(
  read: (after: T | null) => Promise<Answer<readonly T[]>>,
): Promise<Answer<readonly T[]>> {
  const all: T[] = [];
  for (;;) {
    const answer = await read(all.at(-1) ?? null);
    if (!isOk(answer)) return answer;
    if (answer.ok.length === 0) return { ok: all };
    for (const item of answer.ok) all.push(item);
  }
}
