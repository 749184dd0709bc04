import { assertEquals } from "@std/assert";
import { withRandomReads } from "./random_reads.ts";
import { memoryStorage } from "./memory.ts";
import type { StoredTable } from "./types.ts";

Deno.test("withRandomReads() reads the rows of a storage without methods for that", async () => {
  const inner = await memoryStorage().open({ cluster: "test", name: "rows" });
  const results: PromiseWithResolvers<void>[] = [];
  const plain: StoredTable = {
    read: () => inner.read(),
    async commit(rows) {
      const result = Promise.withResolvers<void>();
      results.push(result);
      await inner.commit(rows);
      await result.promise;
    },
    close: () => inner.close(),
  };
  const one = new Uint8Array([1]);
  const two = new Uint8Array([2]);
  await inner.commit([{ key: "old", value: one }]);
  const table = await withRandomReads(plain);
  const commits = [one, two].map((value) =>
    table.commit([{ key: "a", value }])
  );
  // The promises of commits may resolve in another order than that of their effects.
  results[1]?.resolve();
  await commits[1];
  assertEquals(await table.get(["a", "old", "none"]), [two, one, null]);
  results[0]?.resolve();
  await commits[0];
  assertEquals(await table.list(""), [
    { key: "a", value: two },
    { key: "old", value: one },
  ]);
  await table.close();
});
