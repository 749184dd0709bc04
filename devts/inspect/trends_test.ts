import { assertEquals } from "@std/assert";
import type { Backlog } from "./backlogs.ts";
import { sampleOf, Trends } from "./trends.ts";

const LAG: Backlog = {
  kind: "consumer",
  name: "orders",
  consumer: "billing",
  count: 7,
  wait: 0,
};

Deno.test("a trend has 0 while its backlog was empty, and a gap while its topic did not answer", () => {
  let now = 0;
  const trends = new Trends({ now: () => now });
  const silent: Backlog = {
    kind: "consumer",
    name: "orders",
    count: null,
    wait: null,
  };
  for (const backlog of [{ ...LAG, count: 0 }, silent, LAG]) {
    trends.add([sampleOf([backlog])]);
    now += 15_000;
  }
  assertEquals(trends.of([LAG])[0]?.past, [[45_000, 0], [15_000, 7]]);
});

Deno.test("samples are bounded in number and size, whatever another node sends", () => {
  let now = 0;
  const trends = new Trends({ now: () => now });
  const sizes = Array.from(
    { length: 99 },
    (_, at) => [`${at}`.repeat(999), "x"],
  );
  for (; now < 2_000_000; now += 1_000) trends.add([{ age: -1e9, sizes }, 7]);
  const all = trends.all();
  assertEquals(all.length, 60);
  assertEquals(all[0]?.sizes[0], ["0".repeat(200), 0]);
  assertEquals(all.every(({ sizes }) => sizes.length <= 50), true);
});
