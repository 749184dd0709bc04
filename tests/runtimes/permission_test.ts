/** The permission model of Node.js. It needs `RUNTIMES=node`; `deno task npm` has to come first. */
import { assert } from "@std/assert";
import { tempFolder } from "../../node/storage/_files.ts";

const PROGRAM = new URL("../harness/backups_program.ts", import.meta.url);

for (const runtime of Deno.env.get("RUNTIMES")?.split(",") ?? []) {
  if (!runtime.endsWith("node")) continue;
  Deno.test(`backups work under ${runtime} --permission`, async () => {
    using folder = tempFolder();
    const { success, stderr } = await new Deno.Command(runtime, {
      args: [
        ...["--permission", "--allow-worker", "--allow-fs-read=*"],
        ...[`--allow-fs-write=${folder.path}`, PROGRAM.pathname, folder.path],
      ],
    }).output();
    assert(success, new TextDecoder().decode(stderr));
  });
}
