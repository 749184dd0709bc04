/** The npm package in Vitest, in Vite's development server and in a bundle. The stage `frameworks` runs this file. */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { cp } from "node:fs/promises";
import { z } from "zod";
import { Postgres } from "../../devts/postgres/_server.ts";
import {
  fixture,
  LIB,
  outputOf,
  startNode,
  variable,
  write,
} from "./frameworks/_project.ts";

const PROJECT = variable("VITE_PROJECT");
const NODE = variable("VITE_NODE");
const Report = z.object({
  numTotalTests: z.number(),
  numPassedTests: z.number(),
  testResults: z.array(z.object({ name: z.string() })),
});

const MAIN = `
  import { cluster } from "./lib/cluster";
  import { probe } from "./lib/features";
  export const run = async () => console.log(await probe(await cluster()));`;

/** Runs `main.ts` before and after an edit. */
const DEVELOP = `
  import { appendFileSync } from "node:fs";
  import { createServer } from "vite";
  const vite = await createServer({ server: { middlewareMode: true, ws: false } });
  const load = () => vite.environments.ssr.runner.import("/main.ts");
  const first = await load();
  await first.run();
  let next = first;
  while (next.run === first.run) {
    // The watcher may not be ready for the first edit.
    appendFileSync("lib/features.ts", "// edited\\n");
    await new Promise((resolve) => setTimeout(resolve, 200));
    next = await load();
  }
  await next.run();
  process.kill(process.pid, "SIGTERM");`;

/** Writes files into a new folder of the project. */
function folderWith(files: Readonly<Record<string, string>>): string {
  const folder = Deno.makeTempDirSync({ dir: PROJECT });
  write(folder, { "package.json": '{ "type": "module" }', ...files });
  return folder;
}

function probesIn(output: string): string[] {
  return output.match(/^seat=.*/gm) ?? [];
}

for (const pool of ["its default pool", "vmThreads"]) {
  Deno.test(`Vitest passes with ${pool}`, async () => {
    const files = await Array.fromAsync(
      Deno.readDir(new URL("frameworks/vitest", import.meta.url)),
      ({ name }) => `vitest/${name}`,
    );
    const folder = folderWith(Object.fromEntries(
      ["features.ts", ...files].map((file) => [file, fixture(file)]),
    ));
    await using vitest = startNode(NODE, folder, [
      "../node_modules/vitest/vitest.mjs",
      "run",
      ...pool === "vmThreads" ? ["--pool=vmThreads"] : [],
      "--testTimeout=120000",
      "--reporter=default",
      "--reporter=json",
      "--outputFile=report.json",
    ]);
    await outputOf(vitest);
    const { numTotalTests, numPassedTests, testResults } = Report.parse(
      JSON.parse(await Deno.readTextFile(`${folder}/report.json`)),
    );
    assert(numTotalTests > 0);
    assertEquals(numPassedTests, numTotalTests);
    assertEquals(
      testResults.length,
      files.filter((file) => file.endsWith(".test.js")).length,
    );
  });
}

Deno.test("the node of the manual survives a reload of Vite", async () => {
  await using database = await Postgres.start();
  const folder = folderWith({ ...LIB, "main.ts": MAIN, "dev.js": DEVELOP });
  await using server = startNode(NODE, folder, ["dev.js"], {
    DATABASE_URL: database.url,
  });
  assertEquals(probesIn(await outputOf(server)), [
    "seat=1 copy=false minified=false caught=true caughtInRun=true",
    "seat=2 copy=true minified=false caught=true caughtInRun=true",
  ]);
});

Deno.test("a minified bundle with devts inside works", async () => {
  await using database = await Postgres.start();
  const folder = folderWith({
    ...LIB,
    "main.ts": `${MAIN}
        await run();
        process.kill(process.pid, "SIGTERM");`,
    "vite.config.js":
      'export default { ssr: { noExternal: true }, build: { ssr: "main.ts", minify: true } };',
  });
  await using build = startNode(NODE, folder, [
    "../node_modules/vite/bin/vite.js",
    "build",
  ]);
  await outputOf(build);
  // No package is installed there.
  const alone = await Deno.makeTempDir();
  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(() => Deno.remove(alone, { recursive: true }));
  await cp(`${folder}/dist`, alone, { recursive: true });
  write(alone, { "package.json": '{ "type": "module" }' });
  await using server = startNode(NODE, alone, ["main.js"], {
    DATABASE_URL: database.url,
  });
  assertEquals(probesIn(await outputOf(server)), [
    "seat=1 copy=false minified=true caught=true caughtInRun=true",
  ]);
});

Deno.test("the log warns if an earlier signal listener exits at once", async () => {
  const folder = folderWith({
    "main.js": `
        import { createNode, exitOnSignal } from "@devts/devts";
        process.on("SIGTERM", () => process.exit(143));
        exitOnSignal(createNode({ cluster: "shop" }));
        setInterval(() => {}, 1_000);
        process.kill(process.pid, "SIGTERM");`,
  });
  await using server = startNode(NODE, folder, ["main.js"]);
  assertStringIncludes(await outputOf(server, 143), "exits before this node");
});
