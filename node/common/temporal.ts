/**
 * Reads times and durations of `Temporal` as ms. It recognizes them by their tags, as some runtimes lack the global, and
 * applications may use a polyfill.
 */
import { propertiesOf } from "./properties.ts";

/** A length of time: a number of ms, or a `Temporal.Duration` without months and years. A day has 24 hours. */
export type Duration = number | {
  readonly [Symbol.toStringTag]: "Temporal.Duration";
};

/** A point in time: a `Date`, a `Temporal.Instant` or a `Temporal.ZonedDateTime`. */
export type Instant = Date | { readonly epochMilliseconds: number };

/** The lengths of the fields of a duration, in ms. */
const UNITS = Object.entries({
  weeks: 604_800_000,
  days: 86_400_000,
  hours: 3_600_000,
  minutes: 60_000,
  seconds: 1_000,
  milliseconds: 1,
  microseconds: 1e-3,
  nanoseconds: 1e-6,
});

/** Returns the class of a value of `Temporal`, such as `Temporal.Instant`, and `null` for any other value. */
export function temporalClassOf(value: unknown): string | null {
  const tag = propertiesOf(value)[Symbol.toStringTag];
  return typeof tag === "string" && tag.startsWith("Temporal.") ? tag : null;
}

/** Returns a duration in ms. A value without a fixed length stays as it is, so the caller must check the result. */
export function msOf<T>(
  value: T,
): number | Exclude<T, Exclude<Duration, number>> {
  const fields = propertiesOf(value);
  const isFixed = temporalClassOf(value) === "Temporal.Duration" &&
    fields.months === 0 && fields.years === 0;
  // The check of the caller refuses the other durations.
  if (!isFixed) return value as Exclude<T, Exclude<Duration, number>>;
  return UNITS.reduce(
    (ms, [name, unit]) => ms + unit * Number(fields[name]),
    0,
  );
}

/** Returns some options with {@linkcode msOf} applied to each. */
export function inMs<Name extends string>(
  options: { readonly [N in Name]?: Duration | undefined },
  ...names: readonly Name[]
): { readonly [N in Name]?: number } {
  const own: { [N in Name]?: number } = {};
  for (const name of names) {
    const value: Duration | undefined = options[name];
    if (value !== undefined) own[name] = msOf(value);
  }
  return own;
}

/** Returns a point in time as a `Date`, and any other value as it is. */
export function dateOf<T>(value: T): Date | Exclude<T, Instant> {
  const { epochMilliseconds } = propertiesOf(value);
  // What remains of `Instant` is a `Date`.
  return typeof epochMilliseconds === "number"
    ? new Date(epochMilliseconds)
    : value as Exclude<T, Instant>;
}

/** Returns the ms until a point in time, at least 0, or those of a duration. Any other value stays, as with {@linkcode msOf}. */
export function delayOf(value: Duration | Instant, now: number): number {
  const time = dateOf(value);
  return time instanceof Date ? Math.max(0, time.getTime() - now) : msOf(time);
}
