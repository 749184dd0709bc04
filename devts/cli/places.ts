/** Reads the positions, ages and times by which people name a place in a topic. */
import { quoted } from "@devts/node/internal";
import type { Place } from "../topics/messages.ts";
import { UsageError } from "./arguments.ts";

/** The forms of a place, for the usage. */
export const PLACES =
  "start, end, a position, an age such as 2h, or a time such as 2027-01-31T12:00Z";

const MINUTE = 60_000;
/** Time by which the clock of a server, and so a time that it has printed, may be ahead, in ms. */
const SKEW = MINUTE;
const UNITS: readonly (readonly [name: RegExp, length: number])[] = [
  [/^(s|secs?|seconds?)$/i, 1_000],
  [/^(m|mins?|minutes?)$/i, MINUTE],
  [/^(h|hrs?|hours?)$/i, 60 * MINUTE],
  [/^(d|days?)$/i, 1_440 * MINUTE],
  [/^(w|weeks?)$/i, 10_080 * MINUTE],
];
const POSITION = /^\d{1,15}$/;
/** A number and its unit. "1.500" is no number, as it may mean 1,500. */
const AMOUNT = /(\d{1,9}(?:\.\d\d?)?) ?([a-z]+) ?/gi;
/** ISO 8601, also as PostgreSQL and logs print it. The rest is the zone. */
const TIME =
  /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d?):(\d\d)(?::(\d\d)(?:[.,](\d+))?)?)? ?(.*)$/i;
const ZONE =
  /^(?:Z|UTC|GMT|(?:UTC|GMT)?([+-])([01]?\d|2[0-3])(?::?([0-5]\d))?(?: UTC)?)$/i;

/** The clock, time zone and log with which a place in a topic is parsed. */
export interface Surroundings {
  /** Unix time in ms. */
  readonly now: number;
  /** Returns true if this machine's time zone equals UTC at a time. */
  isUtc(time: number): boolean;
  warn(message: string): void;
}

/** @throws {UsageError} If a text names no place in a topic, or is ambiguous. */
export function placeOf(given: string, around: Surroundings): Place {
  const text = tidy(given);
  const word = text.toLowerCase();
  if (word === "start" || word === "end") return word;
  if (POSITION.test(text)) return Number(text);
  const time = timeIn(text, around) ?? around.now - ageIn(text);
  if (time <= around.now + SKEW) return { time: Math.max(0, time) };
  throw refusal(
    text,
    `it is in the future, as it is now ${
      new Date(around.now).toISOString()
    }. To skip all messages, pass "end"`,
  );
}

/** @throws {UsageError} If a text is neither a position nor "all". */
export function positionOf(given: string): number | "all" {
  const text = tidy(given);
  if (text.toLowerCase() === "all") return "all";
  if (POSITION.test(text)) return Number(text);
  throw new UsageError(
    `${quoted(given)} is no position: "topics failed" lists them`,
  );
}

/** Removes what copying adds: spaces of any kind, line ends, a byte order mark, and quotes. */
function tidy(text: string): string {
  return text.replace(/\s+/g, " ").trim().replace(/^["'“‘](.*)["'”’]$/, "$1");
}

/** Returns the ms of an age such as "2h", "1h30m" or "90 minutes ago". */
function ageIn(text: string): number {
  const amounts = text.replace(/^-| ago$/i, "");
  let age = amounts !== "" && amounts.replace(AMOUNT, "") === "" ? 0 : NaN;
  for (const [, count, unit = ""] of amounts.matchAll(AMOUNT)) {
    if (unit === "M" && !Number.isNaN(age)) {
      throw refusal(text, 'M may mean minutes or months. Use "min" or "d"');
    }
    const [, length = NaN] = UNITS.find(([name]) => name.test(unit)) ?? [];
    age += Number(count) * length;
  }
  if (!Number.isNaN(age)) return Math.round(age);
  if (/^\d\d?[./-]\d\d?[./-]\d\d/.test(text)) {
    throw refusal(
      text,
      "day and month may be in either order. Write a time such as 2027-01-31T12:00Z",
    );
  }
  throw new UsageError(`FROM must be ${PLACES}, not ${quoted(text)}`);
}

/** Returns the Unix time in ms, or `null` if the text does not begin with a date. */
function timeIn(text: string, { isUtc, warn }: Surroundings): number | null {
  const [, day, hour = "0", minute = "00", second = "00", part = "", zone] =
    TIME.exec(text) ?? [];
  if (day === undefined || zone === undefined) return null;
  const clock = `${day}T${hour.padStart(2, "0")}:${minute}:${second}`;
  const time = Date.parse(`${clock}.${part.padEnd(3, "0").slice(0, 3)}Z`);
  // `Date.parse` turns February 30 into a day in March.
  if (Number.isNaN(time) || !new Date(time).toISOString().startsWith(clock)) {
    throw refusal(text, "there is no such day or time");
  }
  const zones = `${clock}Z for UTC, or an offset as in ${clock}-05:00`;
  if (zone === "") {
    // A date without a time is in UTC, as for `new Date`.
    if (text !== day && !isUtc(time)) {
      throw refusal(
        text,
        `it has no time zone, so it may be UTC or local time. Write ${zones}`,
      );
    }
    warn(`${quoted(text)} has no time zone, and is read as UTC`);
    return time;
  }
  const [known, sign, hours = 0, minutes = 0] = ZONE.exec(zone) ?? [];
  if (known === undefined) {
    throw refusal(text, `${quoted(zone)} is no offset. Write ${zones}`);
  }
  const offset = (Number(hours) * 60 + Number(minutes)) * MINUTE;
  return sign === "-" ? time + offset : time - offset;
}

function refusal(text: string, why: string): UsageError {
  return new UsageError(`Cannot use ${quoted(text)} as FROM: ${why}`);
}
