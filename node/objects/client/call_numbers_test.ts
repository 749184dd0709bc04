import { assert, assertEquals } from "@std/assert";
import { CallNumbers } from "./call_numbers.ts";

Deno.test("a call names the results that have arrived, each once", () => {
  const numbers = new CallNumbers();
  const calls = numbers.of("k");
  for (const number of [1, 2, 3]) calls.add(number);
  calls.remove(2);
  assertEquals([calls.lowest, calls.takeReceived()], [1, [2]]);
  assertEquals(calls.takeReceived(), []);
  calls.remove(1);
  // Its number is below the lowest one, which says the same.
  assertEquals([calls.lowest, calls.takeReceived()], [3, []]);
  calls.remove(3);
  assert(!numbers.has("k"));
  calls.add(4);
  assertEquals([calls.lowest, calls.takeReceived()], [4, []]);
});

Deno.test("only keys without a call are forgotten", () => {
  const numbers = new CallNumbers();
  const kept = numbers.of("kept");
  kept.add(1);
  const idle = numbers.of("idle");
  for (let i = 2; i < 5_000; i++) {
    const calls = numbers.of(`${i}`);
    calls.add(i);
    calls.remove(i);
  }
  assertEquals(numbers.of("kept"), kept);
  assert(numbers.of("kept") === kept && numbers.of("idle") !== idle);
});
