import { assert, assertEquals } from "@std/assert";
import { seededRandom } from "@devts/routing/testing";
import { IdMap } from "./id_map.ts";

Deno.test("IdMap holds the same entries as a Map, however many there are", () => {
  const random = seededRandom(1);
  const map = new IdMap<string>(2 ** 32 - 100);
  const model = new Map<number, string>();
  for (let step = 0; step < 20_000; step++) {
    // The number of entries rises to some hundreds, and falls again.
    const isGrowing = step % 4_000 < 2_000;
    if (random() < (isGrowing ? 0.7 : 0.3)) {
      const id = map.nextId();
      assert(!model.has(id) && id >= 0 && id < 2 ** 32);
      map.set(id, `${step}`);
      model.set(id, `${step}`);
    } else {
      const ids = [...model.keys()];
      const id = ids[Math.floor(random() * ids.length)] ?? 0;
      map.delete(id);
      model.delete(id);
      assertEquals(map.get(id), undefined);
    }
    assertEquals(map.size, model.size);
  }
  for (const [id, value] of model) assertEquals(map.get(id), value);
  assertEquals(new Map(map.entries()), model);
});

Deno.test("IdMap lists entries in the order of their ids", () => {
  const map = new IdMap<number>();
  const ids = Array.from({ length: 300 }, (_, i) => {
    const id = map.nextId();
    map.set(id, i);
    return id;
  });
  assertEquals(map.entries().map(([id]) => id), ids);
  assertEquals(map.values(), ids.map((_, i) => i));
  assertEquals(map.delete(12_345), false);
  for (const id of ids) assertEquals(map.delete(id), true);
  assertEquals(map.entries(), []);
  assertEquals(map.size, 0);
});
