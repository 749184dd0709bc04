/** Programs that a bundler has written to one file, together with devts. */
import { assert, assertEquals, assertMatch } from "@std/assert";

const PROGRAM = new URL("../harness/bundled_program.ts", import.meta.url);

for (const format of ["cjs", "esm"] as const) {
  Deno.test(`a bundle (${format}) starts, and errors of the program keep their lines`, async () => {
    const path = await Deno.makeTempFile({
      suffix: format === "cjs" ? ".cjs" : ".mjs",
    });
    try {
      await run("bundle", `--format=${format}`, "-o", path, PROGRAM.pathname);
      const stack = await run("run", "-A", path);
      assertMatch(stack, /^TypeError: .*\n +at bill /);
    } finally {
      await Deno.remove(path);
    }
  });
}

Deno.test("a minified server sends browsers the same scripts", async () => {
  const program = new URL(
    "../harness/served_scripts_program.ts",
    import.meta.url,
  );
  const path = await Deno.makeTempFile({ suffix: ".mjs" });
  try {
    const options = ["--minify", "--keep-names", "-o", path];
    await run("bundle", ...options, program.pathname);
    const scripts = await run("run", "-A", path);
    assertMatch(
      scripts,
      /as client\b.*includes Preact.*Permission is hereby granted/s,
    );
    assertEquals(scripts, await run("run", "-A", program.pathname));
  } finally {
    await Deno.remove(path);
  }
});

/** Runs a command of Deno, and returns what it prints. */
async function run(...args: string[]): Promise<string> {
  const command = new Deno.Command(Deno.execPath(), { args });
  const { success, stdout, stderr } = await command.output();
  assert(success, new TextDecoder().decode(stderr));
  return new TextDecoder().decode(stdout);
}
