import { assert, assertEquals } from "@std/assert";
import { seededRandom } from "@devts/routing/testing";
import { emptyWrite, Entries } from "./entries.ts";
import { byTime } from "./time_order.ts";

Deno.test("byTime() returns entries in the order of their timestamps, and pauses while it sorts many", () => {
  const random = seededRandom(1);
  const entries = new Entries(0.5, "a@1");
  const write = emptyWrite(entries.replicas.self);
  for (const [count, pauses] of [[0, 0], [100, 0], [20_000, 2]] as const) {
    const slots: number[] = [];
    for (let i = 0; i < count; i++) {
      write.key = `${count} ${i}`;
      write.seq++;
      write.time = 1e12 + Math.floor(random() * 1_000);
      write.counter = Math.floor(random() * 65_536);
      entries.merge(write);
      slots.push(entries.find(write.key));
    }
    const sorted: number[] = [];
    let paused = 0;
    const order = byTime(slots, entries);
    for (let next = order.next(); !next.done; next = order.next()) {
      if (next.value === null) paused++;
      else sorted.push(next.value);
    }
    assertEquals([new Set(sorted).size, paused], [count, pauses]);
    const stamps = sorted.map((slot) =>
      entries.timeAt(slot) * 65_536 + entries.counterAt(slot)
    );
    assert(
      stamps.every((stamp, i) => i === 0 || stamp >= (stamps[i - 1] ?? 0)),
    );
  }
});
