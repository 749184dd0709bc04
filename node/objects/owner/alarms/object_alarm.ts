/**
 * The alarm of an object in memory. `onAlarm` may have effects outside the object, so it starts only on committed data.
 *
 * ```text
 *          is due           changes are committed         onAlarm has ended,
 *   idle ─────────► held ─────────────────────────► firing ──────────────────► idle
 *                    new calls wait                         and is committed
 * ```
 *
 * The time stays stored while it fires, so that the next owner fires it again after a crash. So the next alarm that
 * an `async onAlarm` sets replaces it only once that hook has succeeded.
 */
import type { RepeatReason, Repeats } from "../../../behaviours/repeats.ts";
import { outsideRequest } from "../../../common/async_context.ts";
import { TEST_TIME } from "../../../common/timed_work.ts";
import { KeyedObject } from "../../api/keyed_object.ts";
import { traitsOf } from "../../built_in/traits.ts";
import type { Head } from "../../wire/replica.ts";
import { clearLosses, countAlarm, hasLosses } from "./alarm_losses.ts";
import type { KeyStore } from "../store/key_store.ts";
import { refusal } from "../store/undo_log.ts";
import type { ObjectCode } from "../object_code.ts";
import { reportFailure, type WarningContext } from "../warnings.ts";

/** Earlier alarms are not times in ms since 1970, unless the clock of the node is as early. */
const FIRST_ALARM = Date.UTC(2000, 0, 1);

/** `true` if an alarm has fired, `false` if it has failed, or the time at which to try again, in ms since 1970. */
export type Fired = boolean | number;

/** The object, as its alarm uses it. */
export interface AlarmedObject {
  readonly key: string;
  readonly title: string;
  readonly store: KeyStore;
  readonly replicas: {
    readonly isCommitted: boolean;
    committed(): Promise<unknown>;
  };
  readonly isGone: boolean;
  change(): boolean;
  flush(): void;
}

type Hooks = Pick<
  ObjectCode,
  "created" | "instance" | "callHook" | "hookFailed"
>;

/** The dependencies of an {@linkcode ObjectAlarm}. */
export interface AlarmContext extends WarningContext {
  readonly quorum: { readonly epoch: number; readonly isLost: boolean };
  /** `true` if an alarm that returns is done, even after `drainSignal` has aborted. */
  readonly doneOnReturn?: boolean;
  readonly repeats?: Pick<Repeats, "add"> | undefined;
  readonly random: () => number;
  /** Returns true once the node has begun to shut down. */
  isDraining(): boolean;
}

/** The alarm that the application has set. */
export class ObjectAlarm {
  /** The time of the application, in ms since 1970; 0 without an alarm. Until the outbox is open, the stored one. */
  time: number;
  /** `true` if the next write must report the time. */
  isChanged = false;
  /** The calls that wait in the state "held"; otherwise `null`. */
  held: (() => void)[] | null = null;
  readonly #object: AlarmedObject;
  readonly #code: Hooks;
  readonly #context: AlarmContext;
  #isFiring = false;
  /** `true` while `time` is that of the running `onAlarm`. */
  #isSpent = false;
  /** The time that the running `onAlarm` has set, in ms since 1970; otherwise 0. */
  #planned = 0;
  /** `true` until the first alarm, if an earlier owner has left one. It may have crashed that owner. */
  #isInherited: boolean;
  /** Is created when the object asks for its signal. */
  #drain: AbortController | null = null;
  /** Who has read that signal: the constructor, which may keep it for every alarm, or code during this alarm. */
  #drainReader: "constructor" | "alarm" | null = null;

  constructor(
    object: AlarmedObject,
    code: Hooks,
    context: AlarmContext,
    head: Head,
  ) {
    this.#code = code;
    this.#object = object;
    this.#context = context;
    this.time = head.alarm;
    this.#isInherited = head.alarm > 0 &&
      head.version[0] !== context.quorum.epoch;
  }

  get isIdle(): boolean {
    return !this.#isFiring && !this.held;
  }

  /** The alarm as the application sees it. */
  get next(): number | null {
    return this.#isSpent ? null : this.#planned || this.time || null;
  }

  get drainSignal(): AbortSignal {
    const { signal } = this.#drain ??= new AbortController();
    this.#drainReader ??= this.#code.created ? "alarm" : "constructor";
    if (this.#object.isGone || this.#context.isDraining()) this.drain();
    return signal;
  }

  get isDrained(): boolean {
    return this.#drain?.signal.aborted === true;
  }

  /** Asks long work to stop. */
  drain(): void {
    // A shutdown that ends the alarm is no crash.
    if (this.#isFiring) this.#clearLosses();
    this.#drain?.abort(new Error(`${this.#object.title} leaves this server`));
  }

  /** Notes that the object is gone. */
  interrupt(): void {
    if (this.#isFiring) this.#countRepeat();
  }

  /**
   * @param method The method or hook that sets it, if that may await.
   * @throws {RangeError | TypeError} If `at` is no time in ms since 1970, or the class has no `onAlarm`.
   */
  set(at: number | null, method?: object): void {
    const { store } = this.#object;
    const time = at === null ? 0 : this.#checked(at);
    if (store.undo.isOpen) this.#remember();
    const isOfHook = (this.#isSpent || this.#planned > 0) &&
      method === this.#code.created?.onAlarm;
    this.#isSpent = false;
    this.#planned = isOfHook ? time : 0;
    if (this.#planned > 0) return;
    if (time === this.time || !this.restore(time)) return;
    if (time === 0) clearLosses(store);
  }

  /** Sets any time, also one of the past. Returns false if the object has left this server. */
  restore(time: number): boolean {
    if (!this.#object.change()) return false;
    this.time = time;
    this.isChanged = true;
    return true;
  }

  /** Calls `onAlarm`, unless a call sets another time first. */
  async fire(attempt: number): Promise<Fired> {
    const at = this.time;
    const pausedUntil = this.#countLoss(at);
    if (pausedUntil !== null) return pausedUntil;
    const hasSucceeded = await this.#onCommittedData(() => {
      if (this.time === at) return outsideRequest(() => this.#run(attempt));
      this.#clearLosses();
      return true;
    });
    if (hasSucceeded || this.time === at) return hasSucceeded;
    const { Class, quorum, warn } = this.#context;
    // After a failover, the new time may be uncommitted.
    const isCut = this.#object.isGone || quorum.isLost;
    if (this.time !== 0 && !isCut && !traitsOf(Class)) {
      warn(
        `onAlarm of ${this.#object.title} is not retried, as another call has replaced its alarm`,
      );
    }
    return true;
  }

  /** Returns the time to store, which is not 0. */
  #checked(at: number): number {
    const time = Math.ceil(at === 0 ? 1 : at);
    if (!(time >= 0 && time < 2 ** 48)) {
      throw this.#refusal(` to ${at}: it is a time in ms since 1970`);
    }
    if (at < FIRST_ALARM && this.#context.wallClock() >= FIRST_ALARM) {
      const year = new Date(at).getUTCFullYear();
      const example = `\`Date.now() + ${Math.min(at, 60_000)}\``;
      throw this.#refusal(
        `: ${at} is in ${year}; write a time in ms, such as ${example}`,
      );
    }
    this.#checkHook("set");
    return time;
  }

  #refusal(why: string): RangeError {
    const { title } = this.#object;
    return refusal(new RangeError(`Cannot set the alarm of ${title}${why}`));
  }

  #remember(): void {
    const { time, isChanged } = this;
    const isSpent = this.#isSpent;
    const planned = this.#planned;
    this.#object.store.undo.add(() => {
      this.time = time;
      this.isChanged = isChanged;
      this.#isSpent = isSpent;
      this.#planned = planned;
    });
  }

  /** Prepares for an alarm that may crash this server. If it has crashed others, returns the time of the next try. */
  #countLoss(at: number): number | null {
    const { Class, counters, random, wallClock, warn } = this.#context;
    const { store, title } = this.#object;
    // Built-in classes run no code of the application here, or count their losses themselves.
    if (traitsOf(Class) || !this.#isInherited && !hasLosses(store)) return null;
    this.#isInherited = false;
    const paused = (losses: number, time: number): void => {
      this.#countRepeat("failover");
      if (losses === 1) return;
      counters.alarmErrors++;
      const seconds = Math.ceil(time / 1_000);
      const message =
        `onAlarm of ${title} may crash its servers: ${losses} in a row were lost while it ran, so it pauses for ${seconds} s`;
      warn(message);
      this.#reportFailure(new Error(message), 1);
    };
    return countAlarm(store, at, { wallClock, random, paused });
  }

  #clearLosses(): void {
    const { isGone, store } = this.#object;
    if (!isGone && !this.#context.quorum.isLost) clearLosses(store);
  }

  /**
   * Starts work once all changes are committed. New calls wait until then, or a busy object would never get there.
   *
   * @returns Rejects after a failover.
   */
  async #onCommittedData<T>(work: () => T | Promise<T>): Promise<T> {
    const { replicas } = this.#object;
    this.#object.flush();
    // The alarms of built-in classes only change their data, and a busy queue has many.
    if (replicas.isCommitted || traitsOf(this.#context.Class)) return work();
    const held: (() => void)[] = this.held = [];
    try {
      await replicas.committed();
      return work();
    } finally {
      this.held = null;
      for (const call of held) call();
    }
  }

  async #run(attempt: number): Promise<boolean> {
    const { counters, quorum } = this.#context;
    const object = this.#object;
    this.#isFiring = true;
    try {
      // Its constructor may read the alarm.
      this.#code.instance();
      // The alarm stays, as a later version of the class may have set it.
      this.#checkHook("fire");
      const { cold } = object.store;
      const at = this.time;
      // A call that ran meanwhile may have set another alarm.
      const run = (): Promise<void> | undefined =>
        this.time === at ? this.#callHook() : undefined;
      await (cold ? cold.prepare("onAlarm", [], run) : run());
      await object.replicas.committed();
      return true;
    } catch (error) {
      this.#clearLosses();
      const isCut = this.isDrained || quorum.isLost;
      if (isCut && !object.isGone) this.#countRepeat();
      if (this.isDrained) return false;
      if (!quorum.isLost) counters.alarmErrors++;
      this.#code.hookFailed("onAlarm", error);
      this.#reportFailure(error, attempt);
      return false;
    } finally {
      this.#isFiring = this.#isSpent = false;
      this.#planned = 0;
    }
  }

  async #callHook(repeats = TEST_TIME.repeats): Promise<void> {
    this.#isSpent = true;
    if (this.#drainReader === "alarm") this.#drainReader = null;
    const returned = this.#code.callHook("onAlarm");
    if (returned) await returned;
    else this.#object.store.undo.keep();
    // It may have stopped early without an error, as the streams of many libraries do.
    if (this.#isSpent && this.#drainReader && !this.#context.doneOnReturn) {
      this.#drain?.signal.throwIfAborted();
    }
    if (repeats && returned && this.#canRepeat()) return this.#callHook(false);
    // In one version with the changes of the method, if it has no `await`.
    this.#clearLosses();
    if (this.#isSpent) this.set(null);
    else if (this.#planned > 0) this.#applyPlanned();
    this.#object.flush();
  }

  #applyPlanned(): void {
    if (this.#planned !== this.time) this.restore(this.#planned);
    this.#planned = 0;
  }

  /** Returns true if a crash now would fire the alarm of an application again on the same rows. Unwritten ones commit with its end. */
  #canRepeat(): boolean {
    const { isGone, store } = this.#object;
    return this.#isSpent && !isGone && store.changes.size === 0 &&
      !traitsOf(this.#context.Class);
  }

  #countRepeat(
    reason: RepeatReason = this.#context.isDraining() ? "shutdown" : "failover",
  ): void {
    const { isGone, title } = this.#object;
    // It has stopped at `drainSignal`, while it could still store its progress.
    const isPlanned = reason === "shutdown" && !isGone;
    this.#context.repeats?.add(`onAlarm of ${title}`, reason, isPlanned);
  }

  #reportFailure(error: unknown, attempt: number): void {
    if (this.#context.quorum.isLost) return;
    reportFailure(this.#context, this.#object.key, {
      error,
      attempt,
      isLast: false,
    });
  }

  #checkHook(verb: "set" | "fire"): void {
    if (this.#code.created?.onAlarm !== KeyedObject.prototype.onAlarm) return;
    throw refusal(
      new TypeError(
        `Cannot ${verb} the alarm of ${this.#object.title}: ${this.#context.Class.name} has no method onAlarm(); add one`,
      ),
    );
  }
}
