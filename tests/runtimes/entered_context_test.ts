/** `RUNTIMES=node,bun` adds other runtimes; `deno task npm` has to come first. */
import { assertEquals } from "@std/assert";

const PROGRAM =
  new URL("../harness/entered_context_program.ts", import.meta.url).pathname;

for (const runtime of ["deno", ...Deno.env.get("RUNTIMES")?.split(",") ?? []]) {
  Deno.test(`in ${runtime}, enterWith() of a job does not reach the next one`, async () => {
    const isDeno = runtime === "deno";
    const { stdout } = await new Deno.Command(
      isDeno ? Deno.execPath() : runtime,
      { args: [...isDeno ? ["run", "-A"] : [], PROGRAM], stderr: "inherit" },
    ).output();
    assertEquals(new TextDecoder().decode(stdout), "none\n");
  });
}
