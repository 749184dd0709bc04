/** What users learn when a topic deletes messages that they may expect it to keep. */
import { assert, assertEquals } from "@std/assert";
import { eventually } from "../../../node/tests/_support.ts";
import { assertRefuses, started } from "./_support.ts";

Deno.test("a topic with maxAge: Infinity warns before and after maxBytes deletes messages, and seek(0) then rejects", async () => {
  await using one = await started<string>({
    maxAge: Infinity,
    maxBytes: 2 ** 21,
  });
  const { events, log } = one;
  const publish = async (count: number): Promise<void> => {
    for (let n = 0; n < count; n++) await events.publish("x".repeat(100_000));
  };
  const hasWarned = (text: string): boolean =>
    log.of("warn").some((line) => line.includes(text));

  await publish(20);
  await eventually(() => hasWarned("deletes its oldest messages at 100 %"));
  assertEquals((await events.stats()).start, 0);

  await publish(6);
  await eventually(() => hasWarned("has deleted the messages before position"));
  assert((await events.stats()).start > 0);
  await assertRefuses("trimmed", events.consumer("sales").seek(0));
});
