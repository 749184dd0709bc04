import { assertEquals } from "@std/assert";
import { Outbox } from "./outbox.ts";

/** An outbox whose subscriber receives a batch when the test says so. */
class Subscriber {
  readonly received: string[][] = [];
  failures = 0;
  #next = Promise.withResolvers<boolean>();
  readonly outbox = new Outbox((texts) => {
    this.received.push([...texts]);
    return this.#next.promise;
  }, () => this.failures++);

  /** Ends the current batch. */
  async answer(isSubscribed: boolean | Error): Promise<void> {
    const { resolve, reject } = this.#next;
    this.#next = Promise.withResolvers();
    if (isSubscribed instanceof Error) reject(isSubscribed);
    else resolve(isSubscribed);
    await new Promise((resolve) => setTimeout(resolve));
  }
}

Deno.test("Outbox sends what was queued meanwhile in one batch", async () => {
  const subscriber = new Subscriber();
  const { outbox, received } = subscriber;
  for (const text of ["a", "b", "c"]) outbox.push(text, 0);
  assertEquals(received, [["a"]]);
  await subscriber.answer(true);
  assertEquals(received, [["a"], ["b", "c"]]);
  assertEquals(outbox.isReplaceable(20_000), false);
  await subscriber.answer(true);
  assertEquals(outbox.isReplaceable(5_000), false);
  assertEquals(outbox.isReplaceable(20_000), true);
});

Deno.test("Outbox splits a long text between characters", async () => {
  const subscriber = new Subscriber();
  const text = "a𝄞".repeat(50_000);
  subscriber.outbox.push(text, 0);
  for (let batch = 0; batch < 5; batch++) await subscriber.answer(true);
  const parts = subscriber.received.flat();
  assertEquals(parts.join(""), text);
  assertEquals(parts.every((part) => part.isWellFormed()), true);
  assertEquals(parts.every((part) => part.length < 65_536), true);
});

Deno.test("Outbox sends nothing after a message that did not arrive", async () => {
  const subscriber = new Subscriber();
  const { outbox, received } = subscriber;
  outbox.push("a", 0);
  outbox.push("b", 0);
  await subscriber.answer(new Error("unreachable"));
  outbox.push("c", 8_000);
  assertEquals(received, [["a"]]);
  assertEquals(subscriber.failures, 1);
  assertEquals(outbox.isReplaceable(16_000), false);
});

Deno.test("Outbox gives up a subscriber that is too slow", () => {
  const subscriber = new Subscriber();
  const text = "a".repeat(1024 * 1024);
  for (let count = 0; count < 20; count++) subscriber.outbox.push(text, 0);
  assertEquals(subscriber.failures, 1);
});

Deno.test("Outbox looks for a new subscriber after a while", async () => {
  const subscriber = new Subscriber();
  const { outbox } = subscriber;
  outbox.push("a", 0);
  await subscriber.answer(false);
  outbox.push("b", 8_000);
  assertEquals(outbox.isReplaceable(9_000), false);
  assertEquals(outbox.isReplaceable(11_000), true);
  assertEquals(subscriber.failures, 0);
});
