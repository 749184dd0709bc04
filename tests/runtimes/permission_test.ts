/** The permission model of Node.js. It needs `RUNTIMES=node`; `deno task npm` has to come first. */
import { assert, assertEquals } from "@std/assert";
import { tempFolder } from "../../node/storage/_files.ts";

const PROGRAM = new URL("../harness/backups_program.ts", import.meta.url);
/** A program that fails if the runtime forbids syncing a file, as Node.js 26 does. */
const SYNC = 'fs.promises.open(".").then((folder) => folder.sync())';

for (const runtime of Deno.env.get("RUNTIMES")?.split(",") ?? []) {
  if (!runtime.endsWith("node")) continue;
  Deno.test(`under ${runtime} --permission, backups are durable or refused`, async () => {
    using folder = tempFolder();
    const run = (...args: string[]): Promise<Deno.CommandOutput> =>
      new Deno.Command(runtime, {
        args: [
          ...["--permission", "--allow-worker", "--allow-fs-read=*"],
          ...[`--allow-fs-write=${folder.path}`, ...args],
        ],
      }).output();
    const { success, stderr } = await run(PROGRAM.pathname, folder.path);
    const errors = new TextDecoder().decode(stderr);
    if ((await run("--eval", SYNC)).success) return assert(success, errors);
    assertEquals(errors.match(/without that flag/g)?.length, 2, errors);
    const files = await Array.fromAsync(Deno.readDir(folder.path));
    assertEquals(files.filter(({ name }) => !name.startsWith("shop.db")), []);
  });
}
