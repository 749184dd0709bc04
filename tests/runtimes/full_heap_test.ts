import { assert, assertMatch } from "@std/assert";
import { TEST_CONFIG } from "../../tools/members.ts";

async function logOf(): Promise<string> {
  const { success, stdout } = await new Deno.Command(Deno.execPath(), {
    args: [
      "run",
      "-A",
      `--config=${TEST_CONFIG}`,
      "--v8-flags=--max-old-space-size=128",
      import.meta.resolve("../harness/full_heap_program.ts"),
    ],
    stderr: "inherit",
  }).output();
  const log = new TextDecoder().decode(stdout);
  assert(success, log);
  return log;
}

Deno.test("a server survives fields that exceed its heap, and an object that grows towards it", async () => {
  assertMatch(
    await logOf(),
    /Page "album": its \d+ rows would take half of this server's heap/,
  );
});
