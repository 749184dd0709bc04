/** Ids age between the runs of a script that exits with code 0, but not after a crash. */
import { assertEquals } from "@std/assert";

const PROGRAM = new URL("../harness/daily_program.ts", import.meta.url);

Deno.test("a daily script may reuse an id, unless its last run has crashed", async () => {
  const folder = await Deno.makeTempDir();
  try {
    const ends = ["0", "Deno.exit", "kill", "1", "throw", "0", "0"];
    let days = "";
    for (const [day, end] of ends.entries()) {
      const { stdout } = await new Deno.Command(Deno.execPath(), {
        args: ["run", "-A", PROGRAM.pathname, `${folder}/a.db`, `${day}`, end],
      }).output();
      days = new TextDecoder().decode(stdout);
    }
    assertEquals(days, "0,1,2,6");
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
});
