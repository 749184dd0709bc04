/** A shutdown without a reader of its output. `RUNTIMES=node,bun` adds other runtimes; `deno task npm` has to come first. */
import { assertEquals } from "@std/assert";

const PROGRAM =
  new URL("../harness/closed_output_program.ts", import.meta.url).pathname;

for (const runtime of ["deno", ...Deno.env.get("RUNTIMES")?.split(",") ?? []]) {
  Deno.test(`in ${runtime}, a shutdown ends although its output is closed, as by Ctrl-C on a pipeline`, async () => {
    const isDeno = runtime === "deno";
    const child = new Deno.Command(isDeno ? Deno.execPath() : runtime, {
      args: [...isDeno ? ["run", "-A"] : [], PROGRAM],
      stdout: "piped",
      stderr: "piped",
    }).spawn();
    const reader = child.stdout.getReader();
    await reader.read();
    await Promise.all([reader.cancel(), child.stderr.cancel()]);
    child.kill("SIGINT");
    assertEquals(await child.status, { success: true, code: 0, signal: null });
  });
}
