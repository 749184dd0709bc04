/** Replaces the global sources of time, and observes them and those of randomness, while a test clock is in use. */
import { propertiesOf, TEST_TIME } from "@devts/node/internal";

/** The part of `Temporal` that the clock uses. Not all runtimes have it. */
interface TemporalApi {
  readonly Now: { timeZoneId(): string };
  readonly Instant: {
    fromEpochMilliseconds(time: number): {
      toZonedDateTimeISO(zone: unknown): Record<
        `toPlain${"DateTime" | "Date" | "Time"}`,
        () => unknown
      >;
    };
  };
}

type Restore = () => void;
/** Returns the time for a call such as `new Date()`. */
type Now = (source: string) => number;

/** Tells whether `simulateApp` has replaced the globals. */
export const SIMULATION = { isRunning: false };

/** Lets `Date` and `Temporal.Now` follow the test clock. Returns a function that restores all globals. */
export function replaceGlobals(): Restore {
  const { now: realNow } = Date;
  // Code may keep this function for longer than the clock.
  const now: Now = (source) => {
    TEST_TIME.onRead?.("now", source);
    return TEST_TIME.now ?? realNow();
  };
  const all = [
    ...replaceDate(now),
    observe(Math, "Math", "random"),
    observe(crypto, "crypto", "randomUUID"),
    observe(crypto, "crypto", "getRandomValues"),
  ];
  return () => all.forEach((restore) => restore());
}

/** Lets `Date` and `Temporal.Now` follow a function. */
export function replaceDate(now: Now): Restore[] {
  return [replace(globalThis, "Date", dateOf(now)), ...replaceTemporal(now)];
}

function dateOf(now: Now): DateConstructor {
  const dateNow = (): number => now("Date.now()");
  return new Proxy(Date, {
    apply: (Real) => new Real(now("Date()")).toString(),
    construct: (Real, args, target) =>
      Reflect.construct(
        Real,
        args.length > 0 ? args : [now("new Date()")],
        target,
      ),
    get: (Real, name): unknown =>
      name === "now" ? dateNow : Reflect.get(Real, name),
  });
}

function replaceTemporal(now: Now): Restore[] {
  // The runtime or a polyfill follows the standard.
  const api = propertiesOf(globalThis).Temporal as TemporalApi | undefined;
  if (!api) return [];
  const instant = () => api.Instant.fromEpochMilliseconds(now("Temporal.Now"));
  const zoned = (zone: unknown = api.Now.timeZoneId()) =>
    instant().toZonedDateTimeISO(zone);
  return Object.entries({
    instant,
    zonedDateTimeISO: zoned,
    plainDateTimeISO: (zone?: unknown) => zoned(zone).toPlainDateTime(),
    plainDateISO: (zone?: unknown) => zoned(zone).toPlainDate(),
    plainTimeISO: (zone?: unknown) => zoned(zone).toPlainTime(),
  }).map(([name, method]) => replace(api.Now, name, method));
}

function observe(object: object, title: string, name: string): Restore {
  const real: unknown = Reflect.get(object, name);
  if (typeof real !== "function") return () => {};
  return replace(object, name, (...args: unknown[]): unknown => {
    TEST_TIME.onRead?.("random", `${title}.${name}()`);
    return Reflect.apply(real, object, args);
  });
}

/** Replaces a property of a global object. */
export function replace(object: object, name: string, value: unknown): Restore {
  const before = Object.getOwnPropertyDescriptor(object, name);
  Object.defineProperty(object, name, {
    value,
    writable: true,
    configurable: true,
  });
  return () => {
    if (before) Object.defineProperty(object, name, before);
    else Reflect.deleteProperty(object, name);
  };
}
