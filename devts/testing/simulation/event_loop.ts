/**
 * Runs the events of a simulation. Each event belongs to one machine, and all its microtasks end before the next event.
 * So one variable identifies the machine whose code runs.
 *
 * Events run in batches of immediates, and no runtime completes I/O within a batch. Code of the application that runs
 * between two batches has therefore waited for something real.
 */
import process from "node:process";
import timers, { setImmediate } from "node:timers";
import { isGuardedRejection, restoreMethods } from "@devts/node/internal";
import type { Clock } from "@devts/routing";
import type { VirtualClock } from "@devts/routing/testing";

/** Number of events in a batch. */
const BATCH = 256;
/** Maximum number of events at one virtual time. */
const MAX_AT_ONCE = 200_000;
const REJECTION = "unhandledRejection";

type Listener = (reason: unknown) => void;

/** The sources of time and randomness of a machine. */
export interface Place {
  readonly clock: Clock;
  readonly random: () => number;
  wallClock(): number;
}

/** Resolves in an event of a machine, and never if its process ends before. */
export function on({ clock }: Place, delay: number): Promise<void> {
  return new Promise((resolve) => void clock.after(delay, resolve));
}

/** Rejects if a test runner has replaced the immediates of `node:timers`, as no event would ever run. */
export async function expectRealTimers(): Promise<void> {
  let hasFired = false;
  // The named import follows this property once `ambient.ts` has updated the exports.
  timers.setImmediate(() => hasFired = true);
  // Each digest takes a turn of the real event loop.
  for (let turn = 0; turn < 1_000; turn++) {
    await crypto.subtle.digest("SHA-1", new Uint8Array(1_024));
    if (hasFired) return;
  }
  throw new Error(
    "Cannot simulate under fake timers: turn them off for this test",
  );
}

/** The error that a dead process gets from a synchronous use of `env`. */
export class ProcessDied extends Error {}

/** The run, as the loop uses it. */
export interface Run {
  readonly clock: VirtualClock;
  readonly hasEnded: boolean;
  fail(error: unknown, where?: string): void;
}

/** Takes the unhandled rejections of the process until it is disposed. */
export class EventLoop implements Disposable {
  /** The machine whose event runs; `null` between events. */
  place: Place | null = null;
  /** The first code that has continued after real I/O. */
  escaped: string | null = null;
  #run: Run | null = null;
  #isInBatch = false;
  /** `true` once a process has died in this batch. */
  #hasDeath = false;
  #computing: Promise<unknown>[] = [];
  /** The listeners of the test runner, which would report the rejections of dead processes. */
  readonly #resting = process.rawListeners(REJECTION) as Listener[];

  constructor() {
    for (const one of this.#resting) process.off(REJECTION, one);
    process.on(REJECTION, this.#rejected);
  }

  [Symbol.dispose](): void {
    process.off(REJECTION, this.#rejected);
    for (const one of this.#resting) {
      process.off(REJECTION, one).on(REJECTION, one);
    }
  }

  /** Runs events until the run has ended. */
  async drive(run: Run): Promise<void> {
    this.#run = run;
    let [time, left] = [0, MAX_AT_ONCE];
    while (!run.hasEnded && left > 0) {
      const steps = await this.#batch(run);
      await Promise.allSettled(this.#computing.splice(0));
      left = run.clock.now() > time ? MAX_AT_ONCE : left - steps;
      time = run.clock.now();
    }
    if (left <= 0) run.fail(new Error("a loop never lets time pass"));
    // Bun reports rejections after a batch.
    await new Promise((resolve) => setImmediate(resolve));
  }

  /** Notes that code of the application runs. */
  witness(who: string): void {
    if (!this.#isInBatch) this.escaped ??= who;
  }

  /** Notes that a process has died. Its code runs on until the end of this event, and may reject. */
  noteDeath(): void {
    this.#hasDeath = true;
  }

  /** Stops virtual time until a computation in another thread has ended, and delivers its result in an event. */
  async compute<T>(place: Place, result: Promise<T>): Promise<T> {
    this.#computing.push(result);
    await on(place, 0);
    return await result;
  }

  /** Calls back in the next event, also if the process has died. */
  soon(place: Place, callback: () => void): () => void {
    return this.#run?.clock.after(0, () => {
      this.place = place;
      callback();
    }) ?? (() => {});
  }

  /** Resolves to the number of events that have run. */
  #batch(run: Run): Promise<number> {
    let steps = 0;
    const step = (): void => {
      this.place = null;
      if (run.hasEnded || this.#hasDeath || this.#computing.length > 0) return;
      let calls = 0;
      steps++;
      try {
        run.clock.until(() => calls++ > 0, Infinity);
      } catch (error) {
        this.#fail(error, "a timer");
      }
    };
    setImmediate(() => [this.#isInBatch, this.#hasDeath] = [true, false]);
    for (let n = 0; n < BATCH; n++) setImmediate(step);
    return new Promise((resolve) =>
      setImmediate(() => {
        [this.#isInBatch, this.place] = [false, null];
        // A process may have died between the turns of a run.
        restoreMethods();
        resolve(steps);
      })
    );
  }

  #fail(error: unknown, where: string): void {
    if (this.#hasDeath || error instanceof ProcessDied) return;
    this.#run?.fail(error, where);
  }

  readonly #rejected = (reason: unknown): void => {
    if (!isGuardedRejection(reason)) {
      this.#fail(reason, "an unhandled rejection");
    }
  };
}
