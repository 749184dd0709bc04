import { assertEquals, assertThrows } from "@std/assert";
import { seededRandom } from "@devts/routing/testing";
import { groupResults, resultsIn } from "./groups.ts";

Deno.test("results are the same after they have travelled in groups", () => {
  const random = seededRandom(1);
  const below = (n: number): number => Math.floor(n * random());
  for (let length = 0; length < 50; length++) {
    const results = Array.from({ length }, () => ({
      id: `${below(50)}`,
      added: below(1.2),
      result: Uint8Array.from({ length: below(4) }, () => below(256)),
    }));
    assertEquals(resultsIn(groupResults(results)), results);
  }
});

Deno.test("a group with wrong lengths is refused", () => {
  const first = { id: "a", added: 1, result: new Uint8Array() };
  for (const lengths of [[2], [1, 0], [1, 2], [3, -1], [0.5, 1.5], [1, 1, 0]]) {
    assertThrows(
      () => resultsIn([[first, "bc", lengths, new Uint8Array(2)]]),
      TypeError,
      "lengths",
    );
  }
});
