/**
 * Compiles and runs the examples of the manual and of doc comments. The variable `PAGES` selects files by a regular
 * expression.
 */
import { assert } from "@std/assert";
import { Postgres, POSTGRES_BIN, sql } from "../../devts/postgres/_server.ts";
import { filesUnder, ROOT, TEST_CONFIG } from "../../tools/members.ts";
import { type Example, examplesOf } from "../harness/examples.ts";

const PUBLISHED =
  /^(?:README\.md|mod\.ts|docs\/.*|(?:devts|node|plugins|protocol|routing|transport)\/.*(?<!_test)\.ts)$/;
const PAGES = Deno.env.get("PAGES");
/** Time limit of one example, in ms. */
const LIMIT = 60_000;

async function* allExamples(): AsyncGenerator<[name: string, Example]> {
  for await (const file of filesUnder(ROOT, ".md", ".ts")) {
    const path = file.href.slice(ROOT.href.length);
    if (!PUBLISHED.test(path) || !new RegExp(PAGES ?? "").test(path)) continue;
    for (const example of examplesOf(await Deno.readTextFile(file))) {
      // `deno test --doc` runs these, but does not check their output.
      const isCovered = example.kind === "ts" && example.prints.length === 0;
      if (PAGES || !isCovered) yield [`${path}:${example.line}`, example];
    }
  }
}

/** Returns the test of an example in a file. Its output has the format of Node.js. */
function testOf(
  name: string,
  { prints }: Example,
  file: string,
  url: string,
): string {
  return `Deno.test(${
    JSON.stringify(name)
  }, { timeout: ${LIMIT} }, async () => {
    const lines: string[] = [];
    console.log = (...values) => void lines.push(format(...values));
    Deno.env.set("DATABASE_URL", ${JSON.stringify(url)});
    Deno.env.set("SECOND_DATABASE_URL", ${JSON.stringify(`${url}_2`)});
    Deno.chdir(await Deno.makeTempDir({ dir: import.meta.dirname ?? "" }));
    await import("./${file}");
    assertArrayIncludes(lines, ${JSON.stringify(prints)});
  });`;
}

/** Runs a command of Deno on a folder. Returns its output, and fails with it. */
async function deno(cwd: string, ...args: readonly string[]): Promise<string> {
  const { success, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: [...args, "--frozen", `--config=${TEST_CONFIG}`, cwd],
    cwd,
    env: { NO_COLOR: "1" },
  }).output();
  const output = [stderr, stdout].map((one) => new TextDecoder().decode(one))
    .join("\n");
  assert(success, output.slice(Math.max(0, output.search(/^ ERRORS|^TS\d/m))));
  return output;
}

Deno.test({
  name: "the examples on pages and in comments",
  ignore: POSTGRES_BIN === undefined,
}, async (t) => {
  await using server = await Postgres.start();
  const cwd = await Deno.makeTempDir();
  await using _folder = {
    [Symbol.asyncDispose]: () => Deno.remove(cwd, { recursive: true }),
  };
  const tests: string[] = [];
  for await (const [name, example] of allExamples()) {
    const { program, kind } = example;
    const file = `${name.replaceAll(/\W/g, "_")}.ts`;
    await Deno.writeTextFile(
      `${cwd}/${file}`,
      program.replace("import pg", '// @ts-types="@types/pg"\n$&'),
    );
    if (kind.endsWith(" check")) continue;
    const database = `example_${tests.length}`;
    if (program.includes("DATABASE_URL")) {
      await sql(server.url, `create database ${database}`);
    }
    if (program.includes("SECOND_DATABASE_URL")) {
      await sql(server.url, `create database ${database}_2`);
    }
    tests.push(testOf(name, example, file, server.urlOf(database)));
  }
  assert(PAGES || tests.length > 200, `${tests.length} examples were found`);
  await Deno.writeTextFile(
    `${cwd}/pages_test.ts`,
    `import { format } from "node:util";
    import { assertArrayIncludes } from "@std/assert";
    ${tests.join("\n")}`,
  );
  await t.step("compile", async () => void await deno(cwd, "check"));
  await t.step("run, and print what they say", async () => {
    const output = await deno(cwd, "test", "-A", "--no-check");
    assert(output.includes(`| ${tests.length} passed`), output);
  });
});
