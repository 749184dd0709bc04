/** Values of `Temporal` as data, and in place of ms and dates. */
import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { json } from "@devts/protocol/json";
import { msgpack } from "@devts/protocol/msgpack";
import { msgpackr } from "@devts/protocol/msgpackr";
import { z } from "zod";
import { coordination } from "@devts/devts/coordination";
import { inputFor } from "../../gateway/input.ts";
import { changesBetween } from "../../sessions/changes.ts";
import { isSameData } from "../../work/same_data.ts";
import { define, DefinedObject, type DefinedStep, RetryLater } from "../mod.ts";
import { testDefined } from "./_world.ts";

const HOUR = Temporal.Duration.from({ hours: 1 });
const zoned = Temporal.ZonedDateTime.from("2030-01-31T09:00[Europe/Berlin]");
const VALUES = [
  HOUR,
  zoned,
  // Its offset has seconds.
  Temporal.ZonedDateTime.from("1900-01-01T00:00[Asia/Shanghai]"),
  zoned.toInstant().add({ nanoseconds: 1 }),
  zoned.toPlainDate().withCalendar("hebrew"),
  zoned.toPlainDateTime(),
  zoned.toPlainTime(),
  zoned.toPlainDate().toPlainMonthDay(),
  zoned.toPlainDate().toPlainYearMonth(),
];

function described(values: unknown): unknown {
  return Array.isArray(values) &&
    values.map((one) => [one.constructor, String(one)]);
}

Deno.test("each codec carries each class of Temporal", () => {
  for (const { encode, decode } of [json(), msgpack(), msgpackr()]) {
    assertEquals(described(decode(encode(VALUES))), described(VALUES));
  }
  assertEquals(
    [zoned, zoned.add(HOUR)].map((at) => isSameData({ at: zoned }, { at })),
    [true, false],
  );
});

Deno.test("a runtime without Temporal passes such values on, and refuses those of a local polyfill", () => {
  const { encode, decode } = msgpackr();
  const bytes = encode(VALUES);
  const global = Object.getOwnPropertyDescriptor(globalThis, "Temporal") ?? {};
  Reflect.deleteProperty(globalThis, "Temporal");
  try {
    assertEquals(encode(decode(bytes)), bytes);
    assertThrows(() => encode(zoned), TypeError, "toJSON()");
  } finally {
    Object.defineProperty(globalThis, "Temporal", global);
  }
});

testDefined("jobs take data and times of Temporal", async (world) => {
  const begun = Date.now();
  const seen: [string, number][] = [];
  const notes = define.jobs("notes", (at: Temporal.PlainDate, { attempt }) => {
    seen.push([at.add({ days: 1 }).toString(), (Date.now() - begun) / 36e5]);
    if (attempt === 1) throw new Error("again");
    if (seen.length === 2) throw new RetryLater(HOUR);
    return at;
  }, { backoff: HOUR, backoffJitter: 0, keep: HOUR.add({ days: 1 }) });
  const { app } = await world.start({ notes });
  const day = zoned.toPlainDate();
  const id = await app.notes.add(day, { delay: HOUR });
  await world.clock.advance(HOUR.add({ hours: 2 }));
  assertEquals(seen, [1, 2, 3].map((hours) => ["2030-02-01", hours]));
  const result: string = await app.notes.result(id);
  assertEquals(result, "2030-01-31");
  const at = Temporal.Now.instant().add(HOUR);
  const later = await app.notes.add(day, { delay: at });
  assertEquals((await app.notes.get(later))?.due, at.epochMilliseconds);
  await assertRejects(
    () => app.notes.add(day, { delay: Temporal.Duration.from("P1M") }),
    RangeError,
    "P1M, whose length varies",
  );
});

testDefined("steps and topics take times of Temporal", async (world) => {
  const begun = Temporal.Now.instant();
  const news = define.topic<string>("news", { maxAge: HOUR });
  const flow = define.workflow(
    "flow",
    async (step: DefinedStep<unknown, { never: void }>) => {
      await step.sleep("for", HOUR);
      await step.sleep("until", begun.add({ hours: 3 }));
      await step.waitFor("never", { timeout: HOUR });
      await step.do("publish", { runTimeout: HOUR }, ({ publish }) => {
        publish(news, "done");
      });
    },
  );
  const { app } = await world.start({ flow, news });
  await app.flow.start();
  await world.clock.advance(HOUR.add({ hours: 3 }));
  for await (const { time } of app.news.read({ from: begun })) {
    assertEquals(time, begun.add({ hours: 4 }).epochMilliseconds);
    break;
  }
  assertEquals((await app.news.stats()).maxAge, 3_600_000);
});

testDefined(
  "alarms and the due of once take times of Temporal",
  async (world) => {
    const at = Temporal.Now.instant().add(HOUR);
    const rung: string[] = [];
    class Bell extends DefinedObject {
      set(time: Temporal.Instant | Temporal.ZonedDateTime): void {
        this.store.set("time", { time });
        this.setAlarm(time);
      }
      override onAlarm(): void {
        const row = this.store.get<{ time: Temporal.Instant }>("time");
        rung.push(`${this.key} ${Date.now()} ${row?.time.epochMilliseconds}`);
      }
    }
    const node = world.newNode();
    const one = node.use("one", coordination());
    const bells = define.objects("bells", Bell);
    const { app } = await world.start({ bells }, 0, node);
    const local = at.toZonedDateTimeISO("Asia/Tokyo");
    await app.bells.get("instant").set(at);
    await app.bells.get("zoned").set(local);
    await world.clock.advance(HOUR.add(HOUR));
    const ms = at.epochMilliseconds;
    assertEquals(rung.sort(), [`instant ${ms} ${ms}`, `zoned ${ms} ${ms}`]);
    const runs: boolean[] = [];
    for (const due of [at, local, new Date(ms), local.add(HOUR)]) {
      runs.push(await one.once("report", () => {}, { due }));
    }
    assertEquals(runs, [true, false, false, true]);
  },
);

Deno.test("a session notices exactly the values of Temporal that change", () => {
  const before = { same: zoned, other: zoned, inSet: new Set([HOUR]) };
  const after = {
    same: Temporal.ZonedDateTime.from(zoned),
    other: zoned.add(HOUR),
    inSet: new Set([HOUR.negated()]),
  };
  assertEquals(
    changesBetween(before, after).map(({ path }) => path.join()),
    ["other", "inSet"],
  );
});

Deno.test("a gateway lets no receiver shift a time twice", async () => {
  const schema = z.coerce.string()
    .transform((text) => Temporal.Instant.from(text).add(HOUR));
  const given = "2030-01-31T08:00:00Z";
  const sent = await inputFor(schema, given, schema.parse(given));
  assertEquals(String(schema.parse(sent)), "2030-01-31T09:00:00Z");
});
