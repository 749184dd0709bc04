/** Connects nodes to `testClock()`. Without one, nothing here has an effect. */

/** Work that a test clock waits for before it lets time pass, or that it wakes. */
export interface TimedWork {
  /** Returns what is under way, such as `the job "a"`; `null` if nothing is. Waiting for a time is nothing. */
  busyWith?(): string | null;
  /** Returns true if that is a handler, which may be waiting for the clock. */
  runsHandler?(): boolean;
  /** Finds work that this process may not know yet. Is called once before time passes. */
  catchUp?(): void | Promise<unknown>;
  /** Returns the next time at which `wake` has something to do, in ms since 1970. */
  next?(): number;
  wake?(): void;
}

/** The parts of a feature's scope that {@linkcode followInTests} uses. */
export interface TimedScope {
  readonly name: string;
  readonly signal: AbortSignal;
  readonly wallClock: () => number;
  readonly logger: { warn(message: string): void };
}

/** What the test clock and the nodes of a process share. */
export interface TestTime {
  /** The time of the test clock, in ms since 1970; `null` without one. */
  now: number | null;
  /** Time that all test clocks so far have let pass, in ms. */
  skipped: number;
  /** All work, each with its feature. A test may start its clock after its nodes. */
  readonly work: Map<TimedWork, TimedScope>;
  /** `true` while the test clock lets each handler that succeeds run twice. */
  repeats?: boolean;
  /** Is set while code runs that must be deterministic. The test clock calls it with each read of the time or of randomness. */
  onRead?: OnRead | null | undefined;
}

/** Learns of a read. `source` names the call, as in `Date.now()`. */
type OnRead = (kind: "now" | "random", source: string) => void;

// A test runner or a bundler may load this module twice.
const KEY = Symbol.for("devts.testTime");
const globals: { [KEY]?: TestTime; Date: unknown } = globalThis;

/** The only {@linkcode TestTime}. */
export const TEST_TIME: TestTime = globals[KEY] ??= {
  now: null,
  skipped: 0,
  work: new Map(),
};

const clocks = new WeakSet<() => number>();

/** Returns the time of day for a node: that of the test clock while there is one. */
export function timeOfDay(): () => number {
  const { now } = Date;
  const clock = (): number => TEST_TIME.now ?? now();
  clocks.add(clock);
  return clock;
}

/** Returns true while a test clock sets the time of day. */
export function isUnderTestClock(): boolean {
  return TEST_TIME.now !== null;
}

/** Runs code of devts whose reads of the time must not count as those of the application. */
export function unobserved<T>(task: () => T): T {
  const { onRead } = TEST_TIME;
  TEST_TIME.onRead = null;
  try {
    return task();
  } finally {
    TEST_TIME.onRead = onRead;
  }
}

/** Returns the time that test clocks have let pass, in ms. A feature that counts windows by the monotonic clock adds it. */
export function skippedTime(): number {
  return TEST_TIME.skipped;
}

/** Lets test clocks follow work until its feature closes. Simulated nodes have their own time, and are left out. */
export function followInTests(scope: TimedScope, work: TimedWork): Disposable {
  const { signal, wallClock } = scope;
  const end = (): void => {
    TEST_TIME.work.delete(work);
    signal.removeEventListener("abort", end);
  };
  if (clocks.has(wallClock) && !signal.aborted) {
    TEST_TIME.work.set(work, scope);
    signal.addEventListener("abort", end);
  }
  return { [Symbol.dispose]: end };
}
