/**
 * Runs the programs of all pages in other runtimes, whose commands are in the variable RUNTIMES:
 * `RUNTIMES=node,bun`. They use the npm package, so `deno task npm` and
 * `npm ci --prefix tools/npm` have to come first.
 */
import { assertEquals } from "@std/assert";
import { filesUnder, ROOT } from "../../tools/members.ts";
import { npmProject } from "../harness/npm_project.ts";

const runtimes = Deno.env.get("RUNTIMES")?.split(",") ?? [];
/** Time limit of a program on a busy machine, in ms. Each closes its nodes, and so ends by itself. */
const LIMIT = 240_000;
/** Number of programs that run at the same time. Many of them wait. */
const PROCESSES = 4;
const PAGES = [
  "README.md",
  "plugins/README.md",
  ...await Array.fromAsync(
    filesUnder(new URL("docs/", ROOT), ".md"),
    ({ href }) => href.slice(ROOT.href.length),
  ),
];

/** Saves the programs of a page that need no other files, except those for Deno alone. */
async function save(page: string, folder: string): Promise<string[]> {
  const text = await Deno.readTextFile(new URL(page, ROOT));
  const files: string[] = [];
  for (const { 1: code = "", index } of text.matchAll(/^```ts\n(.*?)^```/gms)) {
    if (/\bDeno\./.test(code)) continue;
    const line = text.slice(0, index).split("\n").length;
    const file = `${folder}/${page.replaceAll(/\W/g, "_")}_${line}.ts`;
    await Deno.writeTextFile(file, code);
    files.push(file);
  }
  return files;
}

for (const runtime of runtimes) {
  Deno.test(`the programs of the pages run in ${runtime}`, async () => {
    await using directory = await npmProject();
    const folder = directory.path;
    const failed: string[] = [];
    const pages = PAGES.map((page) => save(page, folder));
    const files = (await Promise.all(pages)).flat();
    const next = files.values();
    const work = async (): Promise<void> => {
      for (const file of next) {
        const { success, stderr } = await new Deno.Command(runtime, {
          args: [file],
          cwd: folder,
          // Node.js would compile the package again for each program.
          env: { NODE_COMPILE_CACHE: `${folder}/compile_cache` },
          stdout: "null",
          signal: AbortSignal.timeout(LIMIT),
        }).output();
        if (success) continue;
        failed.push(`${file}\n${new TextDecoder().decode(stderr)}`);
      }
    };
    await Promise.all(Array.from({ length: PROCESSES }, work));
    assertEquals(failed, []);
  });
}

const node = runtimes.find((runtime) => runtime.endsWith("node"));
if (node) {
  Deno.test("the first programs compile with the tsconfig.json of the manual", async () => {
    await using directory = await npmProject();
    const save = (file: string, text = ""): Promise<void> =>
      Deno.writeTextFile(`${directory.path}/${file}`, text);
    await save("package.json", '{ "type": "module" }');
    let count = 0;
    for (
      const page of [
        "README.md",
        "docs/tutorial.md",
        "docs/deploy/vms.md",
        "docs/guides/testing.md",
      ]
    ) {
      const text = await Deno.readTextFile(new URL(page, ROOT));
      const [, config] = /^```json\n(.*?)^```/ms.exec(text) ?? [];
      if (config) await save("tsconfig.json", config);
      // The others are parts of these.
      for (
        const [, code] of text.matchAll(/^```ts ignore[ a-z]*\n(.*?)^```/gms)
      ) {
        if (code?.includes("import { createNode")) {
          await save(`${count++}.ts`, code);
        }
      }
    }
    const compiler = new URL(
      "tools/npm/node_modules/typescript/",
      ROOT,
    );
    const { stdout } = await new Deno.Command(node, {
      // The manual skips the declarations of libraries, for Drizzle. Ours must compile.
      args: [`${compiler.pathname}bin/tsc`, "--skipLibCheck", "false"],
      cwd: directory.path,
    }).output();
    assertEquals([new TextDecoder().decode(stdout), count], ["", 4]);
  });
}
