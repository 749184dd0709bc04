import { assert, assertEquals, assertThrows } from "@std/assert";
import type { Store } from "@devts/node/objects";
import { checkCron, nextRun } from "../cron.ts";
import type { Schedule } from "../rows.ts";
import { type DueJob, Schedules } from "./schedule.ts";

/** Returns the next times of a schedule, as strings without seconds. */
function times(
  cron: string,
  timeZone: string,
  after: string,
  count: number,
): string[] {
  const found: string[] = [];
  let at: number | null = Date.parse(after);
  while (found.length < count && at !== null) {
    at = nextRun({ cron, timeZone }, at);
    if (at !== null) found.push(new Date(at).toISOString().slice(5, 16));
  }
  return found;
}

Deno.test("a daily job runs once on the days on which the clocks change", () => {
  const zone = "Europe/Berlin";
  // 02:30 does not exist on 28 March 2027, and comes twice on 31 October.
  assertEquals(times("30 2 * * *", zone, "2027-03-26T12:00Z", 3), [
    "03-27T01:30",
    "03-28T01:30",
    "03-29T00:30",
  ]);
  assertEquals(times("30 2 * * *", zone, "2027-10-29T12:00Z", 3), [
    "10-30T00:30",
    "10-31T00:30",
    "11-01T01:30",
  ]);
});

Deno.test("a daily job that is set in an hour that comes twice begins on the next day", () => {
  assertEquals(times("30 2 * * *", "Europe/Berlin", "2027-10-31T01:10Z", 2), [
    "11-01T01:30",
    "11-02T01:30",
  ]);
});

Deno.test("a job without hours also runs in an hour that comes twice", () => {
  const zone = "Europe/Berlin";
  assertEquals(times("*/30 * * * *", zone, "2027-10-31T00:10Z", 5), [
    "10-31T00:30",
    "10-31T01:00",
    "10-31T01:30",
    "10-31T02:00",
    "10-31T02:30",
  ]);
  assertEquals(times("0 * * * *", zone, "2027-03-28T00:10Z", 2), [
    "03-28T01:00",
    "03-28T02:00",
  ]);
  assertEquals(times("@hourly", zone, "2027-10-31T00:10Z", 2), [
    "10-31T01:00",
    "10-31T02:00",
  ]);
});

/** Returns the jobs that one step adds to a queue with room for some. */
function take(all: Schedules, now: number, room = Infinity): DueJob[] {
  const jobs: DueJob[] = [];
  all.take(now, {
    isOpen: () => false,
    add: (job) => jobs.length < room && jobs.push(job) > 0,
  });
  return jobs;
}

const HOURLY = {
  cron: "0 * * * *",
  timeZone: "Europe/Berlin",
  data: new Uint8Array(),
  missed: "skip",
} as const;

function at(time: string): number {
  return Date.parse(`2027-01-01T${time}Z`);
}

/** Returns schedules in memory. */
function schedules(): Schedules {
  const rows = new Map<string, unknown>();
  const store: Pick<Store, "get" | "set" | "delete"> = {
    get: () => undefined,
    delete: (name) => rows.delete(name),
    set: (name, value) => rows.set(name, value),
  };
  return new Schedules(store, []);
}

Deno.test("missed runs are made up for once, or skipped", () => {
  const start = Date.parse("2027-01-01T00:30Z");
  const hour = 3_600_000;
  for (const missed of ["once", "skip"] as const) {
    const all = schedules();
    const data = new Uint8Array();
    const schedule: Schedule = {
      cron: "0 * * * *",
      timeZone: "UTC",
      data,
      missed,
    };
    all.set("report", schedule, start);
    assertEquals(take(all, start + hour / 2 - 1), []);
    assertEquals(take(all, start + hour / 2 + 100).map(({ id }) => id), [
      "report@2027-01-01T01:00:00.000Z",
    ]);
    // A server that starts sets it again.
    all.set("report", schedule, start + 5 * hour);
    assertEquals(
      take(all, start + 5 * hour).map(({ id }) => id),
      missed === "once" ? ["report@2027-01-01T02:00:00.000Z"] : [],
    );
    assertEquals(take(all, start + 5 * hour), []);
    assertEquals(all.next, start + 5.5 * hour);
  }
});

Deno.test("a schedule goes on after a clock was a month ahead, and repeats no run after one that was a minute ahead", () => {
  const now = Date.parse("2027-01-01T02:00Z");
  for (
    const [ahead, next] of [[60_000, "02"], [30 * 86_400_000, "01"]] as const
  ) {
    const all = schedules();
    const times = {
      cron: "0 2 * * *",
      timeZone: "UTC",
      missed: "once",
    } as const;
    all.set("report", { ...times, data: new Uint8Array() }, now - 60_000);
    assertEquals(take(all, now + ahead).length, 1);
    const right = now + 1_000 - Math.min(ahead, 7_200_000);
    assertEquals(take(all, right), []);
    assertEquals(
      new Date(all.next).toISOString().slice(0, 13),
      `2027-01-${next}T02`,
    );
  }
});

Deno.test("a queue takes 1,000 schedules", () => {
  const all = schedules();
  const times = { cron: "0 2 * * *", timeZone: "UTC", missed: "once" } as const;
  const schedule = { ...times, data: new Uint8Array() };
  for (let n = 0; n < 1_000; n++) assert(all.set(`${n}`, schedule, 0));
  assert(!all.set("another", schedule, 0));
  assert(all.set("7", schedule, 0));
  assert(all.set("7", null, 0) && all.set("another", schedule, 0));
});

Deno.test("a schedule ends after its last time", () => {
  const all = schedules();
  const data = new Uint8Array();
  const times = { cron: "0 0 0 1 1 * 2028", timeZone: "UTC" };
  const start = Date.parse("2027-06-01");
  all.set("once", { ...times, data, missed: "once" }, start);
  assertEquals(take(all, Date.parse("2028-01-01")).length, 1);
  assertEquals(all.next, Infinity);
  assertThrows(
    () => nextRun({ cron: "0 0 * * *", timeZone: "Berlin" }, start),
    TypeError,
    'in the time zone "Berlin"',
  );
});

Deno.test("a day that February lacks hides no day of March", () => {
  for (const year of [2027, 2028]) {
    for (const zone of ["UTC", "Pacific/Kiritimati", "Pacific/Pago_Pago"]) {
      const after = `${year}-02-25T00:00Z`;
      for (const late of [30, 31]) {
        assertEquals(
          times(`0 9 1,2,${late} * *`, zone, after, 2),
          times("0 9 1,2 * *", zone, after, 2),
        );
      }
    }
  }
  assertEquals(times("0 9 */10 * *", "UTC", "2027-02-22", 1), ["03-01T09:00"]);
});

Deno.test("a time in place of a cron expression leads to the right form", () => {
  assertThrows(
    () => nextRun({ cron: "2:30", timeZone: "UTC" }, 0),
    TypeError,
    '"30 2 * * *" is half past two',
  );
});

Deno.test("expressions of Quartz, Spring, AWS and cron-parser mean what they mean there", () => {
  // A Friday.
  const start = "2027-01-01T00:00Z";
  const mondays = ["01-04T12:00", "01-11T12:00"];
  const cases: Readonly<Record<string, readonly string[]>> = {
    "0 0 12 ? * MON": mondays,
    "0 0 12 ? * MON *": mondays,
    "0 12 ? * MON *": mondays,
    "cron(0 12 ? * MON *)": mondays,
    "0 12 ? * 1": mondays,
    "0 12 * * ? *": ["01-01T12:00", "01-02T12:00"],
    "0 12 15 * ? 2027": ["01-15T12:00", "02-15T12:00"],
    "0 0 12 15 * ?": ["01-15T12:00", "02-15T12:00"],
    "0 15 10 L * ?": ["01-31T10:15", "02-28T10:15"],
    "0 15 10 ? * FRI#3": ["01-15T10:15", "02-19T10:15"],
    "0/5 * * * *": ["01-01T00:05", "01-01T00:10"],
    "0 3/20 * * * ?": ["01-01T00:03", "01-01T00:23"],
    "0 0 12 1/10 * ?": ["01-01T12:00", "01-11T12:00"],
    "0 0 0 1 FEB/3 ?": ["02-01T00:00", "05-01T00:00"],
    " 0\t12  * * mon ": mondays,
  };
  for (const [cron, wanted] of Object.entries(cases)) {
    checkCron(cron, "UTC", Date.parse(start));
    assertEquals(times(cron, "UTC", start, 2), wanted, cron);
  }
});

Deno.test("an expression without one meaning is refused with the cause", () => {
  const cases = {
    "0 0 12 ? * 2": "write its name",
    "cron(0 12 ? * 2-6 *)": "write its name",
    "H 2 * * *": "hashed",
    "CRON_TZ=Asia/Tokyo 0 2 * * *": "timeZone",
    "rate(5 minutes)": "five fields",
    "0 0 30 2 *": "no time in the future",
  };
  for (const [cron, cause] of Object.entries(cases)) {
    assertThrows(() => checkCron(cron, "UTC", 0), TypeError, cause);
  }
});

Deno.test("the data of all schedules has a limit", () => {
  const all = schedules();
  const data = new Uint8Array(2 ** 20);
  const schedule: Schedule = {
    cron: "0 2 * * *",
    timeZone: "UTC",
    missed: "once",
    data,
  };
  for (let n = 0; n < 32; n++) assert(all.set(`${n}`, schedule, 0));
  assert(!all.set("another", schedule, 0));
  assert(all.set("7", schedule, 0));
});

Deno.test("the data of overruled calls counts towards the 32 MiB", () => {
  const all = schedules();
  const times = { cron: "0 2 * * *", timeZone: "UTC", missed: "once" } as const;
  const schedule = { ...times, data: new Uint8Array(12 * 2 ** 20) };
  assertEquals(
    [
      all.set("a", schedule, 0),
      all.overrule("a", schedule, 0),
      all.set("b", schedule, 0),
      all.overrule("a", null, 0),
      all.set("b", schedule, 0),
      all.overrule("a", schedule, 0),
    ],
    [true, true, false, true, true, false],
  );
});

Deno.test("a list of all hours also runs in an hour that comes twice", () => {
  const after = "2027-10-31T00:10Z";
  assertEquals(
    ["0 0-11,12-23 * * *", "0 0-11,13-23 * * *"].map((cron) =>
      times(cron, "Europe/Berlin", after, 1)
    ),
    [["10-31T01:00"], ["10-31T02:00"]],
  );
});

Deno.test("an outage skips only the times that are over a minute late", () => {
  const all = schedules();
  all.set("a", HOURLY, at("00:30"));
  const jobs = [take(all, at("02:00:10")), take(all, at("02:00:10"))].flat();
  assertEquals(jobs.map(({ id }) => id), ["a@2027-01-01T02:00:00.000Z"]);
  assertEquals(all.next, at("03:00"));
});

Deno.test("a job that waits for room is not missed, also after a deploy", () => {
  const all = schedules();
  for (const name of "ab") all.set(name, HOURLY, at("00:30"));
  assertEquals([take(all, at("01:00"), 0), all.next], [[], Infinity]);
  all.set("a", HOURLY, at("01:10"));
  assertEquals(
    [1, 1, 1].map((room) => take(all, at("01:20"), room).map(({ id }) => id)),
    [["a@2027-01-01T01:00:00.000Z"], ["b@2027-01-01T01:00:00.000Z"], []],
  );
  assertEquals([all.waiting, all.next], [0, at("02:00")]);
});

Deno.test("1,000 schedules that fall due together take many short steps", () => {
  const all = schedules();
  for (let n = 0; n < 1_000; n++) all.set(`${n}`, HOURLY, at("00:30"));
  const steps: number[] = [];
  while (all.next <= at("01:00")) steps.push(take(all, at("01:00")).length);
  assertEquals(steps, Array(20).fill(50));
});
