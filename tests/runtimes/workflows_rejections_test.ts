/** Unhandled rejections in real processes. `RUNTIMES=node,bun` adds other runtimes; `deno task npm` has to come first. */
import { assertEquals, assertStringIncludes } from "@std/assert";

const PROGRAM =
  new URL("../harness/rejections_program.ts", import.meta.url).pathname;
const ENDS = [
  "cancel cancelled",
  "branch failed",
  "chain done",
  "stray failed",
];

async function run(
  runtime: string,
  ...args: string[]
): Promise<{ code: number; lines: string[]; errors: string }> {
  const isDeno = runtime === "deno";
  const { code, stdout, stderr } = await new Deno.Command(
    isDeno ? Deno.execPath() : runtime,
    { args: [...isDeno ? ["run", "-A"] : [], PROGRAM, ...args] },
  ).output();
  const decoder = new TextDecoder();
  const lines = decoder.decode(stdout).trim().split("\n");
  return { code, lines, errors: decoder.decode(stderr) };
}

for (const runtime of ["deno", ...Deno.env.get("RUNTIMES")?.split(",") ?? []]) {
  Deno.test(`in ${runtime}, a rejection of a run does not end the process, and any other does`, async () => {
    const { code, lines, errors } = await run(runtime, "foreign");
    // Bun runs further tasks before it exits.
    assertEquals([code, lines.slice(0, ENDS.length)], [1, ENDS], errors);
    assertStringIncludes(errors, "of no run");
  });

  Deno.test(`in ${runtime}, a listener of the application hears other rejections once`, async () => {
    const { code, lines, errors } = await run(runtime, "foreign", "listener");
    // In Bun, it hears those of runs, too.
    const isOfRun = (line: string): boolean =>
      runtime.endsWith("bun") && /^heard (?!.*of no run)/.test(line);
    assertEquals(
      [code, lines.filter((line) => !isOfRun(line))],
      [0, [
        ...ENDS,
        "heard Error: of no run",
        "foreign done",
        "listeners 1",
      ]],
      errors,
    );
  });
}
