import { assert, assertEquals } from "@std/assert";
import { DescriptorReserve } from "./descriptor_reserve.ts";

const none = Object.assign(new Error("Too many open files"), {
  code: "EMFILE",
});

Deno.test("DescriptorReserve keeps 16 descriptors free for a minute after they ran out", () => {
  const reserve = new DescriptorReserve();
  const ends: (() => void)[] = [];
  const fill = (most: number, now: number): number => {
    while (ends.length < most && !reserve.isFull(now)) {
      ends.push(reserve.hold());
    }
    return ends.length;
  };
  assertEquals(fill(40, 0), 40);
  assertEquals(reserve.isFull(0), false); // their number is unknown
  reserve.failed(none, 0);
  for (let left = 40; left > 24; left--) {
    assertEquals(reserve.isFull(1), true);
    const end = ends.pop();
    end?.();
    end?.(); // ending twice has no effect
  }
  assertEquals(reserve.isFull(1), true);
  ends.pop()?.();
  assertEquals(fill(40, 59_999), 24);
  assertEquals(fill(40, 60_000), 40);
});

Deno.test("DescriptorReserve always allows one connection", () => {
  const reserve = new DescriptorReserve();
  reserve.failed(none, 0);
  assertEquals(reserve.isFull(0), false);
  const end = reserve.hold();
  assertEquals(reserve.isFull(0), true);
  end();
  assertEquals(reserve.isFull(0), false);
});

Deno.test("DescriptorReserve ignores clients that left before they were accepted", () => {
  const reserve = new DescriptorReserve();
  reserve.hold();
  reserve.failed(new Deno.errors.ConnectionAborted(), 0);
  assert(!reserve.isFull(0));
});
