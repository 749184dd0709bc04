import { assertEquals, assertRejects } from "@std/assert";
import { DISK } from "./files.ts";
import { MAGIC } from "./format.ts";

/** Windows has no permission bits, and lets only administrators create symbolic links. */
const IS_POSIX = Deno.build.os !== "windows";

Deno.test("a backup file is private, appears when it is complete, and replaces only a backup", async () => {
  await using stack = new AsyncDisposableStack();
  const folder = await Deno.makeTempDir();
  stack.defer(() => Deno.remove(folder, { recursive: true }));
  const path = `${folder}/shop.devts`;
  const names = async (): Promise<string[]> =>
    (await Array.fromAsync(Deno.readDir(folder), ({ name }) => name)).sort();
  const write = async (
    to: string,
    last: number,
    isCommitted: boolean,
  ): Promise<void> => {
    await using file = await DISK.create(to);
    await Promise.all([
      file.append([MAGIC]),
      file.append([Uint8Array.of(last)]),
    ]);
    for (const name of IS_POSIX ? await names() : []) {
      assertEquals(
        ((await Deno.stat(`${folder}/${name}`)).mode ?? 0) & 0o777,
        0o600,
      );
    }
    if (isCommitted) await file.commit();
  };
  await write(path, 1, false);
  assertEquals(await names(), []);
  await write(path, 2, true);
  await write(path, 3, false);
  assertEquals(await Deno.readFile(path), Uint8Array.of(...MAGIC, 2));

  if (IS_POSIX) {
    await Deno.symlink(path, `${folder}/latest`);
    await write(`${folder}/latest`, 4, true);
    assertEquals(await Deno.readFile(path), Uint8Array.of(...MAGIC, 4));
    assertEquals(await names(), ["latest", "shop.devts"]);
  }

  await Deno.writeTextFile(path, "SQLite format 3");
  await assertRejects(() => DISK.create(path), Error, "is no backup");
  await assertRejects(() => DISK.create(folder), Error, "not a regular file");
  await assertRejects(() => DISK.open(folder), Error, "not a regular file");
  await assertRejects(
    () => DISK.create(`${folder}/missing/shop.devts`),
    Error,
    "its folder does not exist",
  );
});
