/** Values of `Temporal` as data, and in place of ms and dates. */
import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { json } from "@devts/protocol/json";
import { msgpack } from "@devts/protocol/msgpack";
import { msgpackr } from "@devts/protocol/msgpackr";
import { isSameData } from "../../work/same_data.ts";
import { define, RetryLater } from "../mod.ts";
import { testDefined } from "./_world.ts";

const HOUR = Temporal.Duration.from({ hours: 1 });
const zoned = Temporal.ZonedDateTime.from("2030-01-31T09:00[Europe/Berlin]");
const VALUES = [
  HOUR,
  zoned,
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
  const mails = define.jobs("mails", (at: Temporal.PlainDate, { attempt }) => {
    seen.push([at.add({ days: 1 }).toString(), (Date.now() - begun) / 36e5]);
    if (attempt === 1) throw new Error("again");
    if (seen.length === 2) throw new RetryLater(HOUR);
    return at;
  }, { backoff: HOUR, backoffJitter: 0, keep: HOUR.add({ days: 1 }) });
  const { app } = await world.start({ mails });
  const day = zoned.toPlainDate();
  const id = await app.mails.add(day, { delay: HOUR });
  await world.clock.advance(HOUR.add({ hours: 2 }));
  assertEquals(seen, [1, 2, 3].map((hours) => ["2030-02-01", hours]));
  const result: string = await app.mails.result(id);
  assertEquals(result, "2030-01-31");
  const at = Temporal.Now.instant().add(HOUR);
  const later = await app.mails.add(day, { delay: at });
  assertEquals((await app.mails.get(later))?.due, at.epochMilliseconds);
  await assertRejects(
    () => app.mails.add(day, { delay: Temporal.Duration.from("P1M") }),
    RangeError,
    "P1M, whose length varies",
  );
});

testDefined("steps and topics take times of Temporal", async (world) => {
  const begun = Temporal.Now.instant();
  const news = define.topic<string>("news", { maxAge: HOUR });
  const flow = define.workflow("flow", async (step) => {
    await step.sleep("for", HOUR);
    await step.sleep("until", begun.add({ hours: 3 }));
    await step.waitFor("never", { timeout: HOUR });
    await step.do("publish", { runTimeout: HOUR }, ({ publish }) => {
      publish(news, "done");
    });
  });
  const { app } = await world.start({ flow, news });
  await app.flow.start();
  await world.clock.advance(HOUR.add({ hours: 3 }));
  for await (const { time } of app.news.read({ from: begun })) {
    assertEquals(time, begun.add({ hours: 4 }).epochMilliseconds);
    break;
  }
  assertEquals((await app.news.stats()).maxAge, 3_600_000);
});
