import { assertEquals, assertRejects } from "@std/assert";
import { syncFile } from "./sync_file.ts";

Deno.test("a failed sync is not repeated through the handle, unless it was refused", async () => {
  let syncs = 0;
  const file = { fd: 3, sync: () => Promise.resolve(void syncs++) };
  const failing = (code: string): Parameters<typeof syncFile>[1] => (_, done) =>
    done(Object.assign(new Error(code), { code }));
  await syncFile(file, (_, done) => done(null));
  await assertRejects(() => syncFile(file, failing("EIO")), Error, "EIO");
  assertEquals(syncs, 0);
  await syncFile(file, failing("ERR_ACCESS_DENIED"));
  assertEquals(syncs, 1);
});
