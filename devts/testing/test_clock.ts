/**
 * A clock for tests of applications. It sets only the time of day, and jumps from alarm to alarm. Timers, timeouts
 * and leases stay real: to simulate those costs a second for each hour.
 */
import type { Duration, Instant } from "@devts/node";
import { systemClock } from "@devts/routing/clock";
import {
  dateOf,
  msOf,
  quoted,
  TEST_TIME,
  type TimedScope,
} from "@devts/node/internal";
import { replaceGlobals, SIMULATION } from "./globals.ts";

/** Number of turns of the event loop without work after which no message is under way in `memory()`. */
const QUIET_TURNS = 8;
/** Real time for which `advance` polls without a pause, and for which it waits for the same work, in ms. */
const EAGER = 20;
const PATIENCE = 10_000;
/** Real time after which it warns of that work, in ms. Vitest and Bun end a test after 5 s. */
const WARNING = 3_000;
/** Longest time that one turn adds to that wait, in ms. A process that is blocked, as at a breakpoint, is not stuck. */
const MAX_TURN = 400;
/** Latest time of an alarm, in ms since 1970. */
const MAX_TIME = 2 ** 48;

/** Options of {@linkcode testClock}. */
export interface TestClockOptions {
  /**
   * The time at which the clock stands first.
   *
   * @default {now}
   */
  readonly start?: number | Instant;
  /**
   * Runs each job, message and step twice, as after a crash before its success was committed. The assertions of a test
   * then show which effects are doubled. In a definition, the function of `once` also runs twice, and commits once.
   * An `async onAlarm` of a defined class also runs twice, unless it sets the alarm
   * or changes a row after its last `await`.
   *
   * @default {false}
   */
  readonly repeat?: boolean;
}

/** The result of {@linkcode testClock}. Disposing it restores the real time. */
export interface TestClock extends Disposable {
  /**
   * Lets `time` ms pass. On the way, it stops at each alarm, delayed job, retry, schedule and sleep of a workflow,
   * and waits for the handlers that these start. `advance(0)` only waits for the handlers that run.
   *
   * @example
   * ```ts ignore
   * import { testClock } from "@devts/devts/testing";
   *
   * const mails = define.jobs("mails", (text: string) => console.log(text));
   * using clock = testClock();
   * await app.mails.add("A day later", { delay: 86_400_000 });
   * await clock.advance(86_400_000); // prints A day later
   * ```
   *
   * @throws {Error} If a handler waits for more than 10 s of real time.
   */
  advance(time: Duration): Promise<void>;
}

/**
 * Stops `Date`, `Temporal.Now` and the time of day of all nodes in this process, so that a test can pass days at once.
 *
 * @example
 * ```ts
 * import { createNode } from "@devts/devts";
 * import { define, mount } from "@devts/devts/define";
 * import { memoryStorage } from "@devts/devts/storage";
 * import { testClock } from "@devts/devts/testing";
 * import { assertEquals } from "@std/assert";
 *
 * using clock = testClock();
 * await using node = createNode({ cluster: "test", storage: memoryStorage() });
 * const sent: string[] = [];
 * const reminders = define.jobs("reminders", (user: string) => void sent.push(user));
 * const app = mount(node, { reminders });
 * await app.reminders.add("ada", { delay: 86_400_000 });
 * await clock.advance(86_400_000);
 * assertEquals(sent, ["ada"]);
 * ```
 *
 * @param options The options, or only their `start`.
 * @throws {Error} If another test clock is in use.
 */
export function testClock(
  given: number | Instant | TestClockOptions = {},
): TestClock {
  const options = dateOf(given);
  const isStart = typeof options !== "object" || options instanceof Date;
  const { start = Date.now(), repeat = false, ...others }: TestClockOptions =
    isStart ? { start: options } : options;
  const [other] = Object.keys(others);
  if (other !== undefined) {
    throw new TypeError(
      `Cannot start a test clock: there is no option ${
        quoted(other)
      }, only { start, repeat }`,
    );
  }
  if (TEST_TIME.now !== null) {
    throw new Error(
      "Cannot start a test clock: the last one was not disposed. Write `using clock = testClock()`, and run such tests one after the other",
    );
  }
  if (SIMULATION.isRunning) {
    throw new Error(
      "Cannot start a test clock during simulateApp: use sim.skip() in it, and run other tests after it",
    );
  }
  const date = dateOf(start);
  const time = date instanceof Date ? date.getTime() : date;
  checkTime("Cannot start a test clock: pass a Date or ms since 1970", time);
  return new StoppedClock(Math.floor(time), repeat);
}

class StoppedClock implements TestClock {
  readonly #restoreGlobals = replaceGlobals();
  readonly #real = systemClock();
  #isDisposed = false;
  /** Resolves once the calls of `advance` so far have ended. */
  #advancing: Promise<unknown> = Promise.resolve();

  constructor(start: number, repeats: boolean) {
    TEST_TIME.now = start;
    TEST_TIME.repeats = repeats;
  }

  advance(time: Duration): Promise<void> {
    const advanced = this.#advancing.then(() => this.#advance(msOf(time)));
    this.#advancing = advanced.catch(() => {});
    // Another promise, so that a missing `await` does not hide the error.
    return advanced.then();
  }

  [Symbol.dispose](): void {
    if (this.#isDisposed) return;
    this.#isDisposed = true;
    TEST_TIME.now = null;
    TEST_TIME.repeats = false;
    this.#restoreGlobals();
  }

  async #advance(time: number): Promise<void> {
    checkTime("Cannot advance the clock: pass a number of ms from 0", time);
    const end = this.#now() + Math.ceil(time);
    const all = TEST_TIME.work;
    await Promise.all(Array.from(all.keys(), (work) => work.catchUp?.()));
    for (;;) {
      await this.#settled();
      let next = Infinity;
      for (const work of all.keys()) {
        next = Math.min(next, work.next?.() ?? Infinity);
      }
      const now = this.#now();
      const step = Math.max(0, Math.min(Math.ceil(next), end) - now);
      TEST_TIME.now = now + step;
      TEST_TIME.skipped += step;
      if (next > end) return;
      for (const work of all.keys()) work.wake?.();
    }
  }

  /** @throws {Error} If the clock was disposed. */
  #now(): number {
    if (TEST_TIME.now !== null && !this.#isDisposed) return TEST_TIME.now;
    throw new Error(
      "Cannot advance the clock: it was disposed. Await advance() before the test ends",
    );
  }

  /** Resolves once no handler runs, and all that they have changed is committed. */
  async #settled(): Promise<void> {
    const real = this.#real;
    let last = "";
    let polledAt = real.now();
    let waited = 0;
    let hasWarned = false;
    for (let quiet = 0; quiet < QUIET_TURNS;) {
      const isSlow = quiet === 0 && waited > EAGER;
      await new Promise<void>((resolve) =>
        isSlow ? real.after(1, resolve) : real.soon(resolve)
      );
      this.#now();
      const { what, scope, isHandler } = busyWith() ?? { what: "" };
      quiet = scope ? 0 : quiet + 1;
      const now = real.now();
      if (scope) waited += Math.min(now - polledAt, MAX_TURN);
      polledAt = now;
      if (what !== last) [last, waited, hasWarned] = [what, 0, false];
      if (waited > PATIENCE) {
        throw new Error(`Cannot advance the clock: ${stuck(what, PATIENCE)}`);
      }
      if (waited <= WARNING || hasWarned || !isHandler) continue;
      hasWarned = true;
      scope?.logger.warn(`the test clock waits: ${stuck(what, WARNING)}`);
    }
  }
}

/** Describes the first work that is under way, if there is any. */
function busyWith():
  | { what: string; scope: TimedScope; isHandler: boolean }
  | undefined {
  for (const [work, scope] of TEST_TIME.work) {
    const what = work.busyWith?.();
    if (!what) continue;
    const isHandler = work.runsHandler?.() ?? false;
    return { what: `${what} of "${scope.name}"`, scope, isHandler };
  }
}

function stuck(what: string, time: number): string {
  return `${what} has not finished in ${
    time / 1_000
  } s. The clock stands still while a handler runs, so a handler must not wait for a later time, or for the test`;
}

/** @throws {RangeError} If a value is no time in ms. */
function checkTime(message: string, time: unknown): void {
  if (typeof time === "number" && time >= 0 && time < MAX_TIME) return;
  throw new RangeError(`${message}, not ${quoted(time)}`);
}
