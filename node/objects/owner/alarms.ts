/**
 * The next alarms of the keys that this node owns. Later ones are only on the disks, and are read
 * from time to time.
 */
import { pause } from "@devts/routing/clock";
import type { Scope } from "../../behaviours/scope.ts";
import type { ExchangeEvents } from "../exchange.ts";
import type { OwnedPartition } from "./partition.ts";
import { OutageError } from "../replication/quorum.ts";

/** Time within which alarms are in memory, in ms. The next ones are read after half of it. */
const AHEAD = 600_000;
/** Longest timer, in ms. */
const MAX_DELAY = 60_000;
/** Longest pause before a failed alarm rings again, in ms. */
const MAX_PAUSE = 60_000;

/** An alarm in memory. */
interface PendingAlarm {
  readonly partition: number;
  readonly key: string;
  /** Time of the alarm, in ms since 1970. */
  readonly at: number;
  /** Number of times that it has failed. */
  readonly failures: number;
  /** Time of the next attempt, in ms since 1970. */
  readonly due: number;
}

/** Calls `onAlarm` of objects when their alarms are due. */
export class Alarms {
  readonly #scope: Scope<ExchangeEvents>;
  readonly #owned: ReadonlyMap<number, OwnedPartition>;
  /** The alarms of each partition by key. */
  readonly #partitions = new Map<number, Map<string, PendingAlarm>>();
  /** All of them and some that were changed, as a heap by the next attempt. */
  readonly #heap: PendingAlarm[] = [];
  /** Partitions whose alarms are being read. */
  readonly #reading = new Set<OwnedPartition>();
  #cancel: (() => void) | null = null;

  /** `owned` has the partitions of this node. */
  constructor(
    scope: Scope<ExchangeEvents>,
    owned: ReadonlyMap<number, OwnedPartition>,
  ) {
    this.#scope = scope;
    this.#owned = owned;
  }

  /** Reads the next alarms of all partitions from time to time, until the behaviour ends. */
  async run(): Promise<void> {
    const { clock, signal } = this.#scope;
    while (!signal.aborted) {
      await pause(clock, AHEAD / 2, signal);
      for (const own of this.#owned.values()) this.read(own);
    }
  }

  /** Reads the next alarms of a partition, once most of its copies answer. */
  async read(own: OwnedPartition): Promise<void> {
    if (this.#reading.has(own)) return;
    this.#reading.add(own);
    let isOutage = true;
    while (isOutage) {
      isOutage = await this.#read(own).then(
        () => false,
        (error) => error instanceof OutageError,
      );
    }
    this.#reading.delete(own);
  }

  async #read(own: OwnedPartition): Promise<void> {
    await own.quorum.opened();
    const { wallClock } = this.#scope;
    const { partition } = own.quorum;
    for (const [key, at] of await own.alarms(wallClock() + AHEAD)) {
      const present = own.alarmOf(key);
      if (present === undefined) this.set(partition, key, at);
      // An object in memory has set its alarm, unless that was too far ahead.
      else if (present > wallClock()) this.set(partition, key, present);
    }
  }

  /** Sets the alarm of a key; 0 deletes it. */
  set(
    partition: number,
    key: string,
    at: number,
    failures = 0,
    due = at,
  ): void {
    let alarms = this.#partitions.get(partition);
    if (at === 0 || at >= this.#scope.wallClock() + AHEAD) {
      alarms?.delete(key);
      return;
    }
    if (!alarms) this.#partitions.set(partition, alarms = new Map());
    const before = alarms.get(key);
    if (before?.at === at && before.due === due) return;
    const alarm = { partition, key, at, failures, due };
    alarms.set(key, alarm);
    this.#push(alarm);
    if (this.#heap[0] === alarm) this.#wait();
  }

  /** Forgets the alarms of a partition. */
  delete(partition: number): void {
    this.#partitions.delete(partition);
  }

  /** Ends the timer. */
  close(): void {
    this.#cancel?.();
    this.#partitions.clear();
  }

  async #ring({ partition, key, at, failures }: PendingAlarm): Promise<void> {
    const own = this.#owned.get(partition);
    if (!own || await own.ring(key, at)) return;
    const wait = Math.min(MAX_PAUSE, 1_000 * 2 ** failures);
    const due = this.#scope.wallClock() + wait;
    if (this.#owned.get(partition) !== own) return;
    this.set(partition, key, at, failures + 1, due);
  }

  #failed(error: unknown): void {
    const scope = this.#scope;
    if (!scope.signal.aborted) scope.fault(error, "an alarm failed");
  }

  #wait(): void {
    const { clock, wallClock } = this.#scope;
    this.#cancel?.();
    this.#cancel = null;
    const [first] = this.#heap;
    if (!first) return;
    const delay = Math.max(0, first.due - wallClock());
    this.#cancel = clock.after(Math.min(delay, MAX_DELAY), () => {
      const now = wallClock();
      for (let next = this.#heap[0]; next && next.due <= now;) {
        this.#pop();
        const alarms = this.#partitions.get(next.partition);
        if (alarms?.get(next.key) === next) {
          alarms.delete(next.key);
          this.#ring(next).catch((error) => this.#failed(error));
        }
        next = this.#heap[0];
      }
      this.#wait();
    });
  }

  #push(alarm: PendingAlarm): void {
    const heap = this.#heap;
    let at = heap.push(alarm) - 1;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      const other = heap[parent];
      if (!other || other.due <= alarm.due) break;
      heap[at] = other;
      heap[at = parent] = alarm;
    }
  }

  #pop(): void {
    const heap = this.#heap;
    const last = heap.pop();
    if (!last || heap.length === 0) return;
    let at = 0;
    for (;;) {
      const left = 2 * at + 1;
      const right = heap[left + 1];
      const child = right && right.due < (heap[left]?.due ?? 0)
        ? left + 1
        : left;
      const other = heap[child];
      if (!other || other.due >= last.due) break;
      heap[at] = other;
      at = child;
    }
    heap[at] = last;
  }
}
