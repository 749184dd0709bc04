import { assert, assertEquals, assertThrows } from "@std/assert";
import * as fc from "fast-check";
import { testSeeds } from "../../tests/harness/seeds.ts";
import { UsageError } from "./arguments.ts";
import { placeOf, positionOf, type Surroundings } from "./places.ts";

const CASES = 1_000;
const now = Date.UTC(2027, 1, 1);
const NEW_YORK: Surroundings = { now, isUtc: () => false, warn: () => {} };
const TIMES = fc.integer({ min: 86_400_000, max: now });

Deno.test("a place is read as people type and paste it", () => {
  const noon = { time: Date.UTC(2027, 0, 31, 12) };
  const earlier = { time: now - 5_400_000 };
  for (
    const [place, ...texts] of [
      ["start", "start", "START\r"],
      [42, "42", "\uFEFF42\r\n", '"42"'],
      [earlier, "90m", "1.5h", "1h30m", "1 h 30 min", "-90m", "90 minutes ago"],
      [noon, "2027-01-31T12:00Z", "2027-01-31 12:00:00 UTC"],
      [noon, "2027-01-31 13:00:00.000000+01", "2027-01-31 7:00 GMT-0500"],
      [noon, "2027-01-31t17:30:00,0+05:30", "2027-01-31\u00a012:00 +0000 UTC"],
    ] as const
  ) {
    for (const text of texts) {
      assertEquals(placeOf(text, NEW_YORK), place, text);
    }
  }
  assertEquals(["7\r", "ALL"].map(positionOf), [7, "all"]);
});

Deno.test("an ambiguous or impossible place is refused with the reason", () => {
  for (
    const [why, ...texts] of [
      ["no time zone", "2027-01-31T12:00"],
      ["is no offset", "2027-01-31 12:00 CST", "2027-01-31 3:00 PM"],
      ["no such day", "2026-02-30T12:00Z", "2027-01-31T25:00Z"],
      ["in the future", "2027-02-01T00:02Z"],
      ["either order", "01/02/2027", "1.2.2027"],
      ["minutes or months", "2M"],
      ["FROM must be", "", "-", "-5", "1,000", "1.500s", "2y", "5ms", "2h3"],
    ]
  ) {
    for (const text of texts) {
      assertThrows(() => placeOf(text, NEW_YORK), UsageError, why, text);
    }
  }
  for (const text of ["", "-1", "1e3", "1,2", "9".repeat(16)]) {
    assertThrows(() => positionOf(text), UsageError, "is no position");
  }
});

testSeeds("any time is the same in each zone and spelling", 1, async (seed) => {
  await fc.assert(
    fc.property(
      TIMES,
      fc.integer({ min: -48, max: 56 }),
      fc.constantFrom("T", " "),
      fc.constantFrom("", " ", " GMT"),
      fc.constantFrom("", ":"),
      (time, quarters, middle, gap, colon) => {
        const offset = quarters * 900_000;
        const clock = new Date(time + offset).toISOString().slice(0, -1);
        const zone = new Date(Math.abs(offset)).toISOString().slice(11, 16);
        const text = clock.replace("T", middle) + gap +
          (offset < 0 ? "-" : "+") + zone.replace(":", colon);
        assertEquals(placeOf(text, NEW_YORK), { time });
      },
    ),
    { seed, numRuns: CASES },
  );
});

testSeeds(
  "without a zone, a date is read as UTC with a warning, and so is a time where local time is UTC",
  1,
  async (seed) => {
    await fc.assert(
      fc.property(TIMES, fc.constantFrom(10, 16, 19, 23), (time, length) => {
        const text = new Date(time).toISOString().slice(0, length);
        const isDate = length === 10;
        if (!isDate) {
          assertThrows(
            () => placeOf(text, NEW_YORK),
            UsageError,
            "no time zone",
          );
        }
        const warnings: string[] = [];
        const warn = (line: string): void => void warnings.push(line);
        assertEquals(placeOf(text, { now, isUtc: () => !isDate, warn }), {
          time: Date.parse(isDate ? text : `${text}Z`),
        });
        assertEquals(warnings.length, 1);
      }),
      { seed, numRuns: CASES },
    );
  },
);

testSeeds(
  "any text is refused, or is a position or a time that has passed",
  1,
  async (seed) => {
    const pieces = fc.constantFrom(
      ..."0 7 999999999 2027-01-31 2028-01-01 T 12:00 Z + - . h w".split(" "),
      ...[" ", " ago"],
    );
    await fc.assert(
      fc.property(fc.array(pieces, { maxLength: 5 }), (parts) => {
        let place;
        try {
          place = placeOf(parts.join(""), NEW_YORK);
        } catch (error) {
          return assert(error instanceof UsageError);
        }
        if (typeof place !== "object") {
          return assert(Number.isSafeInteger(place));
        }
        assert(Number.isInteger(place.time));
        assert(place.time >= 0 && place.time <= now);
      }),
      { seed, numRuns: CASES },
    );
  },
);
