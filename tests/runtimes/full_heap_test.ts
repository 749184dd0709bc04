import { assert, assertMatch } from "@std/assert";
import { TEST_CONFIG } from "../../tools/members.ts";

/** Runs a program of the harness with a heap in MiB. */
async function logOf(
  program: string,
  heap: number,
  ...args: string[]
): Promise<string> {
  const { success, stdout } = await new Deno.Command(Deno.execPath(), {
    args: [
      "run",
      "-A",
      `--config=${TEST_CONFIG}`,
      `--v8-flags=--max-old-space-size=${heap}`,
      import.meta.resolve(`../harness/${program}_program.ts`),
      ...args,
    ],
    stderr: "inherit",
  }).output();
  const log = new TextDecoder().decode(stdout);
  assert(success, log);
  return log;
}

Deno.test("a server survives fields that exceed its heap, and an object that grows towards it", async () => {
  assertMatch(
    await logOf("full_heap", 128),
    /Page "album": its \d+ rows would take half of this server's heap/,
  );
});

Deno.test("a server refuses to load an object that a larger heap has let grow, and serves the others", async () => {
  const folder = await Deno.makeTempDir();
  try {
    const run = (heap: number, step: string): Promise<string> =>
      logOf("large_object", heap, `${folder}/site.db`, step);
    await run(1_024, "grow");
    assertMatch(
      await run(128, "count"),
      /large: RangeError: Cannot load Site "large": .*\nsmall: 0\n/,
    );
    assertMatch(await run(1_024, "count"), /large: 250000\n/);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
});
