/**
 * Fires the alarms of the keys that this node owns. Only the next ones are in memory; later ones are read from
 * the replicas as their time comes near.
 *
 * After downtime, any number of alarms may be due. They are read a page at a time and fired a few at a time, so
 * the backlog stays on the disk. Any number may also be due soon. Then the later ones stay on the disk until a
 * **cutoff**, at which they are read again.
 */
import { pause } from "@devts/routing/clock";
import TinyQueue from "tinyqueue";
import { backoff } from "@devts/routing/internal";
import type { Scope } from "../../../behaviours/scope.ts";
import { type Pulse, pulseOf } from "../../../behaviours/pulse.ts";
import { followInTests, isUnderTestClock } from "../../../common/timed_work.ts";
import { OutageError } from "../../replication/quorum.ts";
import type { ExchangeEvents } from "../../peers/exchange.ts";
import type { Alarm } from "../../wire/replica.ts";
import { LANE, NEVER, startAfter } from "../../../common/lanes.ts";
import type { AlarmLanes } from "./alarm_lanes.ts";
import type { OwnedPartition } from "../partition.ts";

/** Time within which alarms are in memory, in ms. The next ones are read after half of it. */
const AHEAD = 600_000;
/** Longest timer, in ms. Timers do not follow a jump of the time of day, as after a suspend. The pulse does. */
const MAX_DELAY = 10_000;
/** Longest pause before a failed alarm is retried, in ms. */
const MAX_PAUSE = 60_000;
/** Maximum number of alarms that fire at the same time. */
const MAX_FIRING = 256;
/** Time after which an alarm no longer counts as firing, so that slow handlers do not block others, in ms. */
const SLOW = 1_000;
/** The same for a class with lanes, whose handlers are slow by design. */
const SLOW_IN_LANES = 50;
/** Shortest time until a cutoff, in ms. */
const MIN_CUTOFF = 1_000;
/** Delay from which an alarm is part of a backlog, in ms. Its object does not stay in memory. */
const BACKLOG_DELAY = 10_000;
/** Interval at which a partition with more due alarms checks whether the backlog has cleared, in ms. */
const BACKLOG_CHECK = 100;

/** An alarm in memory. */
interface PendingAlarm {
  readonly partition: number;
  readonly key: string;
  /** The stored alarm: its time in ms since 1970, and its lane if the class has lanes. */
  readonly at: number;
  /** Number of times that it has failed. */
  readonly failures: number;
  /** Time of the next attempt, in ms since 1970. */
  readonly due: number;
}

function byDue(a: PendingAlarm, b: PendingAlarm): number {
  return a.due - b.due;
}

/** Calls `onAlarm` of objects when their alarms are due. */
export class Alarms {
  readonly #scope: Scope<ExchangeEvents>;
  readonly #pulse: Pulse;
  readonly #owned: ReadonlyMap<number, OwnedPartition>;
  readonly #lanes: AlarmLanes | undefined;
  /** The alarms of each partition by key. */
  readonly #partitions = new Map<number, Map<string, PendingAlarm>>();
  /** All of them and some that were replaced, by their next attempt. */
  #queue = new TinyQueue<PendingAlarm>([], byDue);
  readonly #capacity: number;
  /** Length of the queue at which it is cut. */
  #maxLength: number;
  /** Alarms from this time on may be only in the storage, unless their object is in memory. */
  #cutoff = Infinity;
  /** Partitions whose alarms are being read, each with `true` if they must be read once more. */
  readonly #reading = new Map<OwnedPartition, boolean>();
  /** The alarms that fire, each with the function that cancels its time limit. */
  readonly #firing = new Map<PendingAlarm, () => void>();
  /** The same, including the slow ones. */
  readonly #running = new Set<PendingAlarm>();
  /** `true` if the alarms in memory were read under a test clock. */
  #hasAll = isUnderTestClock();
  #cancelWait: (() => void) | null = null;
  /** `true` if due alarms fire at the end of this turn. */
  #isSoon = false;
  #isClosed = false;

  /** `owned` has the partitions of this node. `capacity` is the number of alarms in memory at which some are dropped. */
  constructor(
    scope: Scope<ExchangeEvents>,
    owned: ReadonlyMap<number, OwnedPartition>,
    capacity: number,
    lanes?: AlarmLanes,
  ) {
    this.#capacity = this.#maxLength = capacity;
    this.#scope = scope;
    this.#pulse = pulseOf(scope);
    this.#owned = owned;
    this.#lanes = lanes;
    if (lanes) lanes.owned = owned;
    followInTests(scope, {
      busyWith: () => this.#busyWith(),
      runsHandler: () => this.#running.size > 0,
      catchUp: () => this.#readAll(),
      next: () => this.#mayFire ? this.#next()?.due ?? Infinity : Infinity,
      wake: () => this.#fireDue(),
    });
  }

  /** Reads the next alarms of all partitions whenever the time of day has moved far enough, until the feature closes. */
  async run(): Promise<void> {
    const { wallClock, signal } = this.#scope;
    // Alarms that were set at this time of day or later are in memory if they are due within `AHEAD` of it.
    let earliest = wallClock();
    while (!signal.aborted) {
      await pause(this.#pulse, earliest + AHEAD / 2 - wallClock(), signal);
      earliest = Math.min(earliest, wallClock());
      if (wallClock() - earliest < AHEAD / 2) continue;
      earliest = wallClock();
      for (const own of this.#owned.values()) this.read(own);
    }
  }

  /** Reads the next alarms of a partition, once a majority of its replicas answers. */
  async read(own: OwnedPartition): Promise<void> {
    if (this.#reading.has(own)) return void this.#reading.set(own, true);
    let isIncomplete = true;
    while (isIncomplete) {
      this.#reading.set(own, false);
      const wasTest = isUnderTestClock();
      isIncomplete = await this.#read(own).then(
        () => this.#reading.get(own) || !wasTest && isUnderTestClock(),
        (error) => error instanceof OutageError,
      );
    }
    this.#reading.delete(own);
  }

  /** Sets the alarm of a key; 0 deletes it. */
  set(
    partition: number,
    key: string,
    at: number,
    failures = 0,
    due = this.#timeOf(at),
  ): void {
    let alarms = this.#partitions.get(partition);
    const before = alarms?.get(key);
    // Its timer would wake the process for nothing.
    const wasNext = before !== undefined && before === this.#queue.peek();
    if (at === 0 || this.#timeOf(at) >= this.#horizon) {
      if (at > 0 && !isUnderTestClock()) this.#hasAll = false;
      alarms?.delete(key);
      if (wasNext) this.#wait();
      return;
    }
    if (!alarms) this.#partitions.set(partition, alarms = new Map());
    if (before?.at === at && before.due === due) return;
    const alarm = { partition, key, at, failures, due };
    alarms.set(key, alarm);
    this.#queue.push(alarm);
    if (this.#queue.length > this.#maxLength) this.#cut();
    else if (wasNext || this.#queue.peek() === alarm) this.#wait();
  }

  /** Returns the number of overdue alarms in memory that wait for their turn or a retry, and the longest delay in ms. */
  overdue(): { count: number; delay: number } {
    const now = this.#scope.wallClock();
    const overdue = { count: 0, delay: 0 };
    const add = ({ at }: PendingAlarm): void => {
      const delay = now - this.#timeOf(at);
      if (delay < BACKLOG_DELAY) return;
      overdue.count++;
      overdue.delay = Math.max(overdue.delay, delay);
    };
    for (const alarms of this.#partitions.values()) alarms.forEach(add);
    for (const alarm of this.#running) if (alarm.failures > 0) add(alarm);
    return overdue;
  }

  /** Forgets the alarms of a partition. */
  delete(partition: number): void {
    this.#partitions.delete(partition);
  }

  /** Cancels all timers. */
  close(): void {
    this.#isClosed = true;
    this.#cancelWait?.();
    for (const cancel of this.#firing.values()) cancel();
    this.#partitions.clear();
  }

  /** Time before which alarms are in memory. A test clock must know them all, to jump to the next one. */
  get #horizon(): number {
    if (!isUnderTestClock()) return this.#scope.wallClock() + AHEAD;
    return this.#lanes ? NEVER : 2 ** 48;
  }

  /** `true` if another alarm may fire now. */
  get #mayFire(): boolean {
    const lanes = this.#lanes;
    if (this.#firing.size >= MAX_FIRING || this.#isClosed) return false;
    return !lanes ||
      this.#running.size < lanes.maxRunning && !this.#scope.draining.aborted;
  }

  /** An alarm at the time 0 is stored as 1, as 0 stands for none. */
  #timeOf(at: number): number {
    const time = this.#lanes ? at % LANE : at;
    return time === 1 ? 0 : time;
  }

  /** Drops the replaced alarms from the queue, and then those beyond half its capacity that the storage has. */
  #cut(): void {
    const alarms = this.#queue.data.filter((alarm) => this.#isCurrent(alarm))
      .sort(byDue);
    const firstExcess = alarms[this.#capacity >> 1];
    if (firstExcess && !isUnderTestClock()) {
      const earliest = this.#scope.wallClock() + MIN_CUTOFF;
      const cutoff = Math.max(firstExcess.due, earliest);
      this.#cutoff = Math.min(this.#cutoff, cutoff);
    }
    const kept = alarms.filter(({ partition, key, at }) => {
      // An object in memory may not have committed its alarm yet.
      const stays = this.#timeOf(at) < this.#cutoff ||
        this.#owned.get(partition)?.alarmOf(key) !== undefined;
      if (!stays) this.#partitions.get(partition)?.delete(key);
      return stays;
    });
    this.#queue = new TinyQueue(kept, byDue);
    this.#maxLength = Math.max(this.#capacity, 2 * kept.length);
    this.#wait();
  }

  #isCurrent(alarm: PendingAlarm): boolean {
    return this.#partitions.get(alarm.partition)?.get(alarm.key) === alarm;
  }

  #readAgain(): void {
    this.#cutoff = Infinity;
    for (const own of this.#owned.values()) this.read(own);
  }

  /** Reads the later alarms, if the test clock has started after this node. */
  #readAll(): void {
    if (this.#hasAll && this.#cutoff === Infinity) return;
    this.#hasAll = true;
    this.#readAgain();
  }

  #busyWith(): string | null {
    const [alarm] = this.#running;
    if (alarm) return `the alarm of "${alarm.key}"`;
    if (this.#reading.size > 0) return "reading the alarms";
    const isCommitted = this.#owned.values().every((own) => own.isCommitted);
    return isCommitted ? null : "a commit";
  }

  /** Returns the alarm that is due next, and drops those before it that were replaced. */
  #next(): PendingAlarm | undefined {
    for (let next; (next = this.#queue.peek()); this.#queue.pop()) {
      if (this.#isCurrent(next)) return next;
    }
  }

  async #read(own: OwnedPartition): Promise<void> {
    this.#hasAll &&= isUnderTestClock();
    if (await own.isEmpty()) return;
    // Reads of the same moment share a statement.
    const length = this.#lanes?.count ?? 1;
    const reads = await Promise.allSettled(
      Array.from({ length }, (_, lane) => this.#readFrom(own, lane * LANE)),
    );
    for (const read of reads) if (read.status === "rejected") throw read.reason;
  }

  /** Reads the next alarms of the lane that begins at `start`. */
  async #readFrom(own: OwnedPartition, start: number): Promise<void> {
    const { clock, signal } = this.#scope;
    let last: Alarm | null = start === 0 ? null : startAfter(start);
    while (!signal.aborted) {
      const until = start +
        Math.min(this.#horizon, Math.ceil(this.#cutoff) - 1);
      const page: readonly Alarm[] = await own.alarms(last, until);
      for (const alarm of page) this.#add(own, alarm);
      last = page.at(-1) ?? null;
      if (last === null) return;
      while (this.#isBacklogged(last) && !signal.aborted) {
        await pause(clock, BACKLOG_CHECK, signal);
      }
    }
  }

  /** Returns true if the alarms after `last` may be due, too, and earlier ones still wait for their turn. */
  #isBacklogged([, last]: Alarm): boolean {
    const next = this.#queue.peek()?.due ?? Infinity;
    return Math.max(this.#timeOf(last), next) <= this.#scope.wallClock();
  }

  /** Adds an alarm that a replica has returned. */
  #add(own: OwnedPartition, [key, stored]: Alarm): void {
    const { partition } = own.quorum;
    // A stale replica may have another time. If the earlier one is wrong, its object sets the right one.
    const pending = this.#partitions.get(partition)?.get(key);
    if (pending && this.#timeOf(pending.at) <= this.#timeOf(stored)) return;
    const present = own.alarmOf(key);
    if (present === undefined) this.set(partition, key, stored);
    // An object in memory has set its alarm, unless that was too far ahead.
    else if (!pending) this.set(partition, key, present);
  }

  #wait(): void {
    const { clock, wallClock } = this.#scope;
    this.#cancelWait?.();
    this.#cancelWait = null;
    const next = Math.min(this.#next()?.due ?? Infinity, this.#cutoff);
    if (next === Infinity || !this.#mayFire) return;
    const delay = Math.max(0, next - wallClock());
    if (delay > 0 || !this.#lanes) {
      const fire = (): void => this.#fireDue();
      this.#cancelWait = delay > MAX_DELAY
        ? this.#pulse.after(delay - MAX_DELAY, fire)
        : clock.after(delay, fire);
    } else if (!this.#isSoon) {
      this.#isSoon = true;
      clock.soon(() => {
        this.#isSoon = false;
        this.#fireDue();
      });
    }
  }

  #fireDue(): void {
    const now = this.#scope.wallClock();
    if (now >= this.#cutoff) this.#readAgain();
    while (this.#mayFire) {
      const next = this.#next();
      if (!next || next.due > now) break;
      this.#queue.pop();
      const { partition, key } = next;
      this.#partitions.get(partition)?.delete(key);
      this.#fire(next);
    }
    this.#wait();
  }

  async #fire(alarm: PendingAlarm): Promise<void> {
    const scope = this.#scope;
    const { partition, key, at, failures } = alarm;
    const own = this.#owned.get(partition);
    if (!own) return;
    this.#firing.set(
      alarm,
      scope.clock.after(
        this.#lanes ? SLOW_IN_LANES : SLOW,
        () => this.#release(alarm),
      ),
    );
    this.#running.add(alarm);
    try {
      const isLate = scope.wallClock() - this.#timeOf(at) >= BACKLOG_DELAY;
      const fired = await own.fire(key, at, isLate, failures + 1);
      if (fired === true || this.#owned.get(partition) !== own) return;
      const wait = backoff(failures, 1_000, MAX_PAUSE);
      const due = fired === false ? scope.wallClock() + wait : fired;
      this.set(partition, key, at, failures + 1, due);
    } catch (error) {
      if (!scope.signal.aborted) scope.fault(error, "an alarm failed");
    } finally {
      this.#release(alarm, true);
    }
  }

  /** Lets the next alarm take the place of one that has fired. */
  #release(alarm: PendingAlarm, hasEnded = false): void {
    const wasFull = !this.#mayFire;
    this.#firing.get(alarm)?.();
    this.#firing.delete(alarm);
    if (hasEnded) this.#running.delete(alarm);
    if (wasFull) this.#wait();
  }
}
