/**
 * Compiles and runs each example on the pages about data. A fence that imports `createNode` is a program. Any other
 * continues the program before it, ahead of its `node.close()`. A comment `// prints TEXT` names a line of the output.
 */
import { assert } from "@std/assert";
import { Postgres, POSTGRES_BIN, sql } from "../devts/postgres/_server.ts";
import { ROOT, TEST_CONFIG } from "../tools/members.ts";

const PAGES = [
  ...["objects", "publish", "once", "topics", "recipes", "state"],
  ...["migrate-rows", "erase"],
].map((name) => `guides/${name}`).concat(
  ["objects", "defined-objects", "topics", "state", "values", "postgres"]
    .map((name) => `reference/${name}`),
  "deploy/scaling",
);
const CLOSE = "await node.close();";
const IMPORT = /^import [^;]*;\n/gm;

interface Example {
  /** The page and the line of its fence. */
  readonly name: string;
  readonly program: string;
  /** The lines that it must print. */
  readonly prints: readonly string[];
}

/** Returns a program with a fence before its end. Statements with `this` go into a method of its class. */
function continued(program: string, fence: string): string {
  const imports = fence.match(IMPORT)?.join("") ?? "";
  let code = fence.replaceAll(IMPORT, "");
  if (/\bthis\./.test(code) && !/^class /m.test(code)) {
    const [, objects] = /const (\w+) = .*objects\(/.exec(program) ?? [];
    const method = `async example(): Promise<void> {\n${code}}\n`;
    program = program.replace(/^class .*\n/m, (head) => head + method);
    code = `await ${objects}.get("example").example();\n`;
  }
  assert(program.includes(CLOSE), `No program to continue with:\n${fence}`);
  return imports + program.replace(CLOSE, () => `{\n${code}}\n${CLOSE}`);
}

async function* examplesOf(page: string): AsyncGenerator<Example> {
  const text = await Deno.readTextFile(new URL(`docs/${page}.md`, ROOT));
  let program = "";
  const fences = text.matchAll(/^```(ts|sql).*\n([^]*?)^```/gm);
  for (const { 1: language, 2: code = "", index } of fences) {
    const isSql = language === "sql";
    if (isSql && !program.includes("pg.Pool")) continue;
    const fence = isSql ? `await db.query(${JSON.stringify(code)});\n` : code;
    const isProgram = fence.includes("import { createNode");
    if (isProgram) program = fence;
    yield {
      name: `${page}.md:${text.slice(0, index).split("\n").length}`,
      program: isProgram ? fence : continued(program, fence),
      prints: fence.match(/(?<=\/\/ prints ).*/g) ?? [],
    };
  }
}

/** Returns the test of an example in a file. Its output has the format of Node.js. */
function testOf({ name, prints }: Example, file: string, url: string): string {
  return `Deno.test(${JSON.stringify(name)}, async () => {
    const lines: string[] = [];
    console.log = (...values) => void lines.push(format(...values));
    Deno.env.set("DATABASE_URL", ${JSON.stringify(url)});
    Deno.env.set("SECOND_DATABASE_URL", ${JSON.stringify(`${url}_2`)});
    await import("./${file}");
    assertArrayIncludes(lines, ${JSON.stringify(prints)});
  });`;
}

Deno.test({
  name: "the examples about data compile, and print what they say",
  ignore: POSTGRES_BIN === undefined,
}, async () => {
  await using server = await Postgres.start();
  const cwd = await Deno.makeTempDir();
  await using _folder = {
    [Symbol.asyncDispose]: () => Deno.remove(cwd, { recursive: true }),
  };
  const tests: string[] = [];
  for (const page of PAGES) {
    for await (const example of examplesOf(page)) {
      const { name, program } = example;
      const id = name.replaceAll(/\W/g, "_");
      if (program.includes("DATABASE_URL")) {
        await sql(server.url, `create database ${id}`);
      }
      if (program.includes("SECOND_DATABASE_URL")) {
        await sql(server.url, `create database ${id}_2`);
      }
      await Deno.writeTextFile(
        `${cwd}/${id}.ts`,
        program.replace("import pg", '// @ts-types="@types/pg"\n$&'),
      );
      tests.push(testOf(example, `${id}.ts`, server.urlOf(id)));
    }
  }
  assert(tests.length > 80, `${tests.length} examples were found`);
  await Deno.writeTextFile(
    `${cwd}/pages_test.ts`,
    `import { format } from "node:util";
    import { assertArrayIncludes } from "@std/assert";
    ${tests.join("\n")}`,
  );
  const { code, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["test", "-A", "--no-lock", `--config=${TEST_CONFIG}`, cwd],
    cwd,
    env: { NO_COLOR: "1" },
  }).output();
  const output = [stderr, stdout].map((one) => new TextDecoder().decode(one))
    .join("\n");
  assert(code === 0 && output.includes(`${tests.length} passed`), output);
});
