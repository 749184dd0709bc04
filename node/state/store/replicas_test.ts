import { assert, assertEquals } from "@std/assert";
import { MAX_RETIRED, Replicas } from "./replicas.ts";

Deno.test("Replicas.retire() keeps the last retired run of a limited number of nodes", () => {
  const replicas = new Replicas("self@1");
  replicas.retire("a", { incarnation: 5, seq: 10 });
  replicas.retire("a", { incarnation: 4, seq: 20 });
  replicas.retire("a", { incarnation: 5, seq: 9 });
  // The writes up to 10 are known everywhere. Later ones still count.
  const again = replicas.intern("a@5");
  assertEquals([again.contiguousSeq, again.compactedSeq], [10, 10]);
  assert(replicas.isRetired(again));
  again.contiguousSeq = 11;
  assert(!replicas.isRetired(again));
  assertEquals(
    ["a@4", "a@5", "a@6"].map((id) => replicas.isOutdated(replicas.intern(id))),
    [true, false, false],
  );
  for (let i = 0; i < MAX_RETIRED; i++) {
    replicas.retire(`node-${i}`, { incarnation: 6, seq: 1 });
  }
  assertEquals(replicas.retired.size, MAX_RETIRED);
  assert(!replicas.retired.has("a"));
});

Deno.test("Replicas.retire() remembers the same nodes in any order", () => {
  const ids = Array.from({ length: MAX_RETIRED + 50 }, (_, i) => i);
  const [one, other] = [ids, ids.toReversed()].map((order) => {
    const replicas = new Replicas("self@1");
    for (const i of order) {
      replicas.retire(`${i}`, { incarnation: i >> 1, seq: 1 });
    }
    return [...replicas.retired.keys()].sort();
  });
  // Otherwise, each pull between the two nodes would be a comparison.
  assertEquals(one, other);
});
