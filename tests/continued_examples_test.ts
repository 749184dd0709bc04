/** Checks and runs the short examples of some pages. They continue the first program of their page. */
import { assert } from "@std/assert";
import { ROOT, TEST_CONFIG } from "../tools/members.ts";

const PAGES = [
  "guides/changing-workflows",
  "guides/children",
  "guides/definitions",
  "guides/jobs",
  "guides/locks",
  "guides/schedules",
  "guides/workflows",
  "reference/coordination",
  "reference/events",
  "reference/jobs",
  "reference/node",
  "reference/workflows",
];
const IMPORT = /^import [^;]*;\n/gm;
const CLOSE = /^await node\.close\(\);.*\n/m;
/** The line of a program that each of its examples replaces. */
const PLACE = "// An example goes here.";

/** Returns the code of a page: its program and its examples. */
function programOf(page: string): string {
  const [, first = ""] = /^```ts\n(.*?)^```/ms.exec(page) ?? [];
  const examples = [...page.matchAll(/^```ts ignore\n(.*?)^```/gms)]
    .map(([, code = ""]) => code);
  assert(examples.length > 0, "the page has no examples");
  return (first.includes(PLACE) ? oneByOne : inRow)(first, examples);
}

/** Repeats a program for each example. */
function oneByOne(first: string, examples: readonly string[]): string {
  const blocks = examples.map((example) =>
    `{\n${first.replace(PLACE, () => `{\n${example}}`)}}\n`
  ).join("");
  return [...new Set(blocks.match(IMPORT)), blocks.replace(IMPORT, "")].join(
    "",
  );
}

/** Puts the examples into nested blocks before the node of a program closes, so that they continue each other. */
function inRow(first: string, examples: readonly string[]): string {
  return [
    ...examples.flatMap((code) => code.match(IMPORT) ?? []),
    first.replace(CLOSE, ""),
    ...examples.map((code) => `{\n${code.replace(IMPORT, "")}`),
    "}".repeat(examples.length),
    CLOSE.exec(first)?.[0] ?? "",
  ].join("\n");
}

Deno.test("the examples that continue the program of their page compile and run", async () => {
  const folder = await Deno.makeTempDir();
  try {
    let main = "";
    for (const [at, name] of PAGES.entries()) {
      const page = await Deno.readTextFile(new URL(`docs/${name}.md`, ROOT));
      const file = `${at}_${name.replaceAll(/\W/g, "_")}.ts`;
      await Deno.writeTextFile(`${folder}/${file}`, programOf(page));
      main += `await import("./${file}");\n`;
    }
    await Deno.writeTextFile(`${folder}/main.ts`, main);
    const options = [`--config=${TEST_CONFIG}`, "--no-lock"];
    for (const command of [["check"], ["run", "--allow-net=127.0.0.1"]]) {
      const { success, stderr } = await new Deno.Command(Deno.execPath(), {
        args: [...command, ...options, `${folder}/main.ts`],
        env: { NO_COLOR: "1" },
        stdout: "null",
      }).output();
      assert(success, new TextDecoder().decode(stderr));
    }
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
});
