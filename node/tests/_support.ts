/** Helpers for tests of the parts of a node. Contains no tests. */
import { type Clock, incarnationAt, type Peer } from "@devts/routing";
import { systemClock } from "@devts/routing/clock";
import type { VirtualClock } from "@devts/routing/testing";
import type { Connection } from "@devts/transport";
import type { Logger } from "../types.ts";

/** Waits for one turn of the event loop, in which all promises without a timer settle. */
export function turn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

/** Waits for several turns, for real I/O and `soon` of a real clock. */
export async function turns(count: number): Promise<void> {
  for (let i = 0; i < count; i++) await turn();
}

/**
 * Waits until a condition holds, for at most two minutes. It checks after each of the first turns of the
 * event loop, and then sleeps for up to 20 ms in between, which leaves the core to what it waits for.
 */
export async function eventually(
  condition: () => boolean | Promise<boolean>,
): Promise<void> {
  const clock = systemClock();
  const end = clock.now() + 120_000;
  for (let checks = 1;; checks++) {
    // Read first: after a stall, the condition gets another check.
    const isLate = clock.now() > end;
    if (await condition()) return;
    if (isLate) throw new Error(`It never holds: ${condition}`);
    const sleep = Math.min(20, Math.floor((checks - 50) / 5));
    if (sleep < 1) await turn();
    else await new Promise<void>((resolve) => clock.after(sleep, resolve));
  }
}

/**
 * Advances virtual time. After each callback of the clock, the event loop turns, so that
 * promises settle at the right time.
 */
export async function pass(clock: VirtualClock, ms: number): Promise<void> {
  const end = clock.now() + ms;
  await turn();
  while (step(clock, end)) await turn();
  clock.tick(end - clock.now());
  await turn();
}

/**
 * The clock of nodes that sleep: `sleep` lets time pass without a callback, as on machines
 * that are all suspended at once. To run a day of timers would take long.
 */
export class SleepingClock implements Clock {
  readonly #clock: VirtualClock;
  #slept = 0;

  constructor(clock: VirtualClock) {
    this.#clock = clock;
  }

  sleep(ms: number): void {
    this.#slept += ms;
  }

  now(): number {
    return this.#clock.now() + this.#slept;
  }

  after(delay: number, callback: () => void): () => void {
    return this.#clock.after(delay, callback);
  }

  soon(callback: () => void): void {
    this.#clock.soon(callback);
  }
}

/** Advances virtual time until a condition holds. Returns the elapsed time in ms. */
export async function passUntil(
  clock: VirtualClock,
  condition: () => boolean,
  limit = 60_000,
): Promise<number> {
  const start = clock.now();
  await turn();
  while (!condition()) {
    if (!step(clock, start + limit)) {
      throw new Error(`It does not hold within ${limit} ms: ${condition}`);
    }
    await turn();
  }
  return clock.now() - start;
}

/** Advances virtual time until a promise has settled. Returns its result. */
export async function passFor<T>(
  clock: VirtualClock,
  promise: Promise<T>,
  limit = 60_000,
): Promise<T> {
  let done = false;
  const end = (): void => {
    done = true;
  };
  promise.then(end, end);
  await passUntil(clock, () => done, limit);
  return await promise;
}

/** Runs the next callback that is due by `end`. Returns false if there is none. */
function step(clock: VirtualClock, end: number): boolean {
  let reached = false;
  const cancel = clock.after(end - clock.now(), () => {
    reached = true;
  });
  let asked = 0;
  clock.until(() => asked++ > 0, Infinity);
  cancel();
  return !reached;
}

/** Returns true if a promise has settled after a turn of the event loop. */
export async function isSettled(promise: Promise<unknown>): Promise<boolean> {
  let settled = false;
  const end = (): void => {
    settled = true;
  };
  promise.then(end, end);
  await turn();
  return settled;
}

/** A logger that stores its lines. */
export class Log implements Logger {
  readonly lines: { readonly level: string; readonly text: string }[] = [];

  debug(text: string): void {
    this.lines.push({ level: "debug", text });
  }
  info(text: string): void {
    this.lines.push({ level: "info", text });
  }
  warn(text: string): void {
    this.lines.push({ level: "warn", text });
  }
  error(text: string): void {
    this.lines.push({ level: "error", text });
  }

  /** Returns the lines of a level. */
  of(level: string): string[] {
    return this.lines.filter((line) => line.level === level)
      .map(({ text }) => text);
  }
}

/** Start time of the nodes of a test: 2026-01-01. */
export const START: number = incarnationAt(Date.UTC(2026, 0, 1));

/** A connection with the test at the other end. */
export class FakeConnection implements Connection {
  readonly remote = "fake://there";
  /** Messages that were sent and accepted, in order. */
  readonly sent: Uint8Array[] = [];
  /** Reason with which the connection was closed; `null` if there was none. */
  readonly closes: (Error | null)[] = [];
  /** While set, `send` waits for `take`. */
  held = false;
  /** Error with which the next `send` rejects. */
  failure: Error | null = null;
  /** `true` if `close` without a reason never resolves. */
  hangs = false;
  #waiting: PromiseWithResolvers<void>[] = [];
  #incoming: (Uint8Array | null)[] = [];
  #arrival: PromiseWithResolvers<void> | null = null;
  #broken: Error | null = null;

  async send(message: Uint8Array): Promise<void> {
    if (this.#broken) throw this.#broken;
    const { failure } = this;
    this.failure = null;
    if (failure) throw failure;
    this.sent.push(message);
    if (!this.held) return;
    const waiting = Promise.withResolvers<void>();
    this.#waiting.push(waiting);
    await waiting.promise;
  }

  /** Resolves the `send` that waits. */
  take(): void {
    this.#waiting.shift()?.resolve();
  }

  /** Resolves all waiting and later calls of `send`. */
  release(): void {
    this.held = false;
    for (const waiting of this.#waiting.splice(0)) waiting.resolve();
  }

  /** Delivers a message from the other end, or the end of the connection. */
  arrive(message: Uint8Array | null): void {
    this.#incoming.push(message);
    this.#arrival?.resolve();
    this.#arrival = null;
  }

  async receive(): Promise<Uint8Array | null> {
    for (;;) {
      if (this.#broken) throw this.#broken;
      const message = this.#incoming.shift();
      if (message !== undefined) return message;
      if (this.closes.length > 0) return null;
      this.#arrival ??= Promise.withResolvers<void>();
      await this.#arrival.promise;
    }
  }

  async close(reason?: Error): Promise<void> {
    this.closes.push(reason ?? null);
    if (reason) {
      this.#broken = reason;
      for (const waiting of this.#waiting.splice(0)) waiting.reject(reason);
    }
    this.#arrival?.resolve();
    if (!reason && this.hangs) await new Promise(() => {});
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    for (;;) {
      const message = await this.receive();
      if (message === null) return;
      yield message;
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/** Creates a peer. */
export function peer(id: string, incarnation = START): Peer {
  return { id, incarnation, addresses: [] };
}
