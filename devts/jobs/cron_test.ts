/** Schedules around changes of the clocks. `owner/schedule_test.ts` has the syntax. */
import { assertEquals } from "@std/assert";
import { nextRun } from "./cron.ts";

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;

/** Returns the runs after `from`, up to and including `until`. */
function runs(
  cron: string,
  timeZone: string,
  from: number,
  until: number,
): number[] {
  const found: number[] = [];
  for (
    let at: number | null = from;
    (at = nextRun({ cron, timeZone }, at)) !== null && at <= until;
  ) {
    found.push(at);
  }
  return found;
}

/** Returns the times of day in UTC of the runs in the hours after a time. */
function times(
  cron: string,
  timeZone: string,
  after: string,
  hours: number,
): string {
  const from = Date.parse(after);
  return runs(cron, timeZone, from, from + hours * HOUR)
    .map((time) => new Date(time).toISOString().slice(11, 16)).join(" ");
}

// In Berlin, 02:00 becomes 03:00 on 28 March 2027, and 03:00 becomes 02:00 on 31 October, both at 01:00 UTC.
const BERLIN = "Europe/Berlin";

Deno.test("each time that the clocks skip runs an hour later", () => {
  const night = "2027-03-27T22:30Z";
  assertEquals(times("15,45 2 * * *", BERLIN, night, 6), "01:15 01:45");
  assertEquals(times("30 2,14 * * *", BERLIN, night, 15), "01:30 12:30");
  assertEquals(times("30 2,3 * * *", BERLIN, night, 6), "01:30");
  assertEquals(
    times("30 2 28 3 *", BERLIN, "2026-07-01T00:00Z", 9_000),
    "01:30",
  );
});

Deno.test("a time that the clocks repeat runs only the first time", () => {
  const night = "2027-10-30T21:30Z";
  assertEquals(times("15,45 2 * * *", BERLIN, night, 6), "00:15 00:45");
  assertEquals(times("30 2,14 * * *", BERLIN, night, 17), "00:30 13:30");
  assertEquals(
    times("0 1-4 * * *", BERLIN, night, 6),
    "23:00 00:00 02:00 03:00",
  );
});

Deno.test("an hourly schedule runs each hour, in each syntax", () => {
  for (const cron of [
    "0 * * * *",
    "@hourly",
    "0 0-23 * * *",
    "00 00-23 * * *",
    "00 00/1 * * *",
    "0 0 0/1 * * ?",
    "cron(0 0/1 * * ? *)",
  ]) {
    for (const night of ["2027-03-27T21:30Z", "2027-10-30T21:30Z"]) {
      assertEquals(
        times(cron, BERLIN, night, 6),
        "22:00 23:00 00:00 01:00 02:00 03:00",
        cron,
      );
    }
  }
});

Deno.test("a skipped time does not hide an earlier run after a change by half an hour", () => {
  // 02:00 becomes 02:30, so 02:15 runs at 02:45.
  assertEquals(
    times("15,40 2 * * *", "Australia/Lord_Howe", "2027-10-02T10:00Z", 12),
    "15:40 15:45",
  );
});

Deno.test("runs agree with Temporal around each change of the clocks, from any start", () => {
  const minutes = [0, 15, 40];
  for (const zone of [
    BERLIN,
    "America/Santiago",
    "America/Nuuk",
    "America/St_Johns",
    "Australia/Lord_Howe",
    "Antarctica/Troll",
  ]) {
    let change: Temporal.ZonedDateTime | null = Temporal.ZonedDateTime.from(
      `2025-01-01[${zone}]`,
    );
    for (
      let n = 0;
      n < 2 && (change = change.getTimeZoneTransition("next"));
      n++
    ) {
      const [date, at] = [change.toPlainDate(), change.epochMilliseconds];
      for (const hours of [[0], [1], [2], [23], [2, 3], "*"] as const) {
        const isAll = hours === "*";
        const wanted = new Set<number>();
        for (const days of [-2, -1, 0, 1, 2]) {
          for (const hour of isAll ? Array(24).keys() : hours) {
            for (const minute of minutes) {
              const wall = date.add({ days }).toPlainDateTime({ hour, minute });
              wanted.add(wall.toZonedDateTime(zone).epochMilliseconds);
              if (!isAll) continue;
              wanted.add(
                wall.toZonedDateTime(zone, { disambiguation: "later" })
                  .epochMilliseconds,
              );
            }
          }
        }
        const cron = `${minutes} ${hours} * * *`;
        for (
          const offset of [-25 * HOUR, -50 * MINUTE, -1, 0, 20 * MINUTE, HOUR]
        ) {
          const [from, until] = [at + offset, at + 3 * HOUR];
          assertEquals(
            runs(cron, zone, from, until),
            [...wanted].filter((time) => time > from && time <= until).sort(),
            `"${cron}" in ${zone} after ${new Date(from).toISOString()}`,
          );
        }
      }
    }
  }
});

Deno.test("a stored schedule runs in a zone whose name only Intl knows", () => {
  assertEquals(times("0 9 * * *", "PST", "2027-07-01T00:00Z", 24), "16:00");
  assertEquals(times("0 9 * * *", "IST", "2027-07-01T00:00Z", 24), "03:30");
});

Deno.test("a single time is in the zone of its schedule, unless it has an offset", () => {
  const after = "2027-06-01T00:00Z";
  assertEquals(times("2027-06-01T10:00:00", "Asia/Tokyo", after, 48), "01:00");
  assertEquals(times("2027-06-01T10:00:00Z", "Asia/Tokyo", after, 48), "10:00");
  assertEquals(
    times("2027-06-01T10:00:00+05:00", "Asia/Tokyo", after, 48),
    "05:00",
  );
});
