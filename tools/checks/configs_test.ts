/** The workspace stays a small download, and tests run with its options and versions. */
import { assertEquals } from "@std/assert";
import { z } from "zod";
import { filesUnder, publishedMembers, ROOT } from "../members.ts";

const Strings = z.array(z.string());
const Config = z.looseObject({
  imports: z.record(z.string(), z.string()),
  unstable: Strings,
  lint: z.object({ rules: z.looseObject({}) }),
});
const Lock = z.object({
  specifiers: z.record(z.string(), z.string()),
  npm: z.record(z.string(), z.unknown()),
});

async function read<T>(schema: z.ZodType<T>, path: string): Promise<T> {
  return schema.parse(JSON.parse(await Deno.readTextFile(new URL(path, ROOT))));
}

const workspace = await read(Config, "deno.json");
const workspaceLock = await read(Lock, "deno.lock");
const tests = await read(Config, "examples/deno.json");
const testsLock = await read(Lock, "examples/deno.lock");

/** Matches the package in an import, or in the comment that names its types. */
const IMPORTED =
  /(?:^(?:import|export|\})[^;"]*|^[^*\n]*\bimport\(|@ts-types=)"(?:npm:)?((?:@[\w-]+\/)?[\w-][\w.-]*)/gm;

/** Returns the packages that published modules import, and the substitutes for `@std`. */
async function packagesOfProduct(): Promise<Set<string>> {
  const folders = (await publishedMembers()).map(({ folder }) =>
    folder.href === ROOT.href ? new URL("devts/", ROOT) : folder
  );
  const names = new Set<string>();
  for (const folder of [...folders, new URL("tools/std/", ROOT)]) {
    for await (const file of filesUnder(folder, ".ts")) {
      if (/(?:_test|_bench|\/_\w+)\.ts$/.test(file.pathname)) continue;
      const text = await Deno.readTextFile(file);
      for (const [, name = ""] of text.matchAll(IMPORTED)) names.add(name);
    }
  }
  return names;
}

Deno.test("the workspace has only the npm packages that published code imports", async () => {
  const needed = await packagesOfProduct();
  const others = [
    ...Object.values(workspace.imports),
    ...Object.keys(workspaceLock.specifiers),
  ].filter((specifier) => {
    const [, name] = /^npm:(.[^@]*)/.exec(specifier) ?? [];
    return name !== undefined && !needed.has(name);
  });
  assertEquals(
    others,
    [],
    "Each user of a checkout would download these. Move them to examples/deno.json, and run `deno task deps`",
  );
});

Deno.test("tests use the workspace's version of each of its packages", () => {
  // The link maps them only for files in the checkout, but tests also write modules to temporary folders.
  assertEquals(
    Object.entries(workspace.imports).filter(([name, specifier]) =>
      specifier.startsWith("npm:") && tests.imports[name] !== specifier
    ),
    [],
    "Copy these imports of deno.json to examples/deno.json",
  );
  const advice = "Lock the same versions in deno.lock and examples/deno.lock";
  assertEquals(
    Object.entries(workspaceLock.specifiers)
      .filter(([name, version]) => testsLock.specifiers[name] !== version),
    [],
    advice,
  );
  assertEquals(
    Object.keys(workspaceLock.npm).filter((id) => !(id in testsLock.npm)),
    [],
    advice,
  );
});

Deno.test("tests and examples have the options of the workspace", () => {
  const same = [
    "compilerOptions",
    "minimumDependencyAge",
    "nodeModulesDir",
    "test",
  ];
  for (const key of same) assertEquals(tests[key], workspace[key], key);
  assertEquals(tests.unstable, [...workspace.unstable, "npm-lazy-caching"]);
  assertEquals(tests.lint.rules, {
    ...workspace.lint.rules,
    exclude: ["no-console"],
  });
});
