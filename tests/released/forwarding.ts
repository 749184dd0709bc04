/**
 * Puts the code of this checkout under the tests of a release.
 *
 * Each module of the release's packages is overwritten by one that only re-exports from this checkout, so none of the
 * old implementation is left to be tested by accident. A public entry leads to our entry of that name. Tests also use
 * internal names to set a scene. These are found by name, in whichever file they are today.
 */
import { propertiesOf } from "@devts/node/internal";
import { isTest } from "../../tools/checks/import_graph.ts";
import {
  filesUnder,
  parseConfig,
  readMember,
  ROOT,
} from "../../tools/members.ts";

/** Matches the folders that are not published. All others are overwritten, also that of a new package. */
const UNPUBLISHED = /^(?:bench|examples|tests|tools)\//;
const DECLARATION =
  /^export (?:async |abstract )?(?:function\*?|class|const|let) (\w+)/gm;
const LIST = /^export \{([^}]*)\}/gm;
/** The module with which the tests of a release plant faults in the text of its implementation. After 0.7.0, it is in `tests/harness/`. */
export const MUTANTS = "node/coordination/tests/_mutant.ts";
/** The error that ends a test at its planted fault, as that quotes the old code. Its scenario has passed by then. */
export const NO_MUTANT = "The planted faults of a release do not apply";

/** The modules and packages of a checkout. */
export interface Tree {
  readonly root: URL;
  /** The text of each TypeScript file, by its path from the root. */
  readonly sources: ReadonlyMap<string, string>;
  /** The path of each entry of the workspace, by a specifier such as `@devts/node/objects`. */
  readonly entries: ReadonlyMap<string, string>;
  readonly config: Readonly<Record<string, unknown>>;
}

/** Reads a checkout. */
export async function readTree(root: URL): Promise<Tree> {
  const pathOf = ({ href }: URL): string => href.slice(root.href.length);
  const sources = new Map<string, string>();
  for await (const file of filesUnder(root, ".ts")) {
    sources.set(pathOf(file), await Deno.readTextFile(file));
  }
  const configOf = async (folder: URL) =>
    parseConfig(await Deno.readTextFile(new URL("deno.json", folder)));
  const config = await configOf(root);
  const members = Array.isArray(config.workspace) ? config.workspace : [];
  const entries = new Map<string, string>();
  for (const folder of [".", ...members].map((m) => new URL(`${m}/`, root))) {
    if ((await configOf(folder)).name === undefined) continue;
    const { name, exports } = await readMember(folder);
    for (const [entry, file] of exports) {
      entries.set(name + entry.slice(1), pathOf(new URL(file, folder)));
    }
  }
  return { root, sources, entries, config };
}

/** Returns true for a module of the published packages. */
export function isProduct(path: string): boolean {
  return !UNPUBLISHED.test(path) && !isTest(path);
}

/** Returns the specifier by which applications import a module, or `null` if it is internal. */
export function entryOf({ entries }: Tree, path: string): string | null {
  const [specifier = null] =
    entries.entries().find(([specifier, file]) =>
      file === path && !specifier.endsWith("/internal")
    ) ?? [];
  return specifier;
}

/** Overwrites the packages of an unpacked release, and adds our imports to its configurations. */
export async function forwardToThisCheckout(release: Tree): Promise<void> {
  const ours = await readTree(ROOT);
  const homes = new Map<string, string[]>();
  for (const [path, source] of ours.sources) {
    if (!isProduct(path)) continue;
    for (const name of namesOf(source)) {
      homes.set(name, [...homes.get(name) ?? [], path]);
    }
  }
  for (const [path, source] of release.sources) {
    if (!isProduct(path)) continue;
    const entry = entryOf(release, path);
    const lines = entry === null
      ? namesOf(source).map((name) => internalLine(name, path, homes))
      : entryLines(entry, source, ours);
    await Deno.writeTextFile(new URL(path, release.root), lines.join("\n"));
  }
  await Deno.writeTextFile(
    new URL(MUTANTS, release.root),
    `export async function importMutant() { throw new Error("${NO_MUTANT}"); }
    export const mutantTest = (name) => ({ name, fn: importMutant });`,
  );
  const scopes = { [ROOT.href]: await importMapOf(ours, release.root) };
  // Our libraries can be newer than the release allows.
  const { minimumDependencyAge } = ours.config;
  for await (const file of filesUnder(release.root, "deno.json")) {
    const config = parseConfig(await Deno.readTextFile(file));
    if (config.workspace === undefined) continue;
    await Deno.writeTextFile(
      file,
      JSON.stringify({ ...config, scopes, minimumDependencyAge }),
    );
  }
}

/**
 * Returns the imports of our packages, for a `deno.json` in another folder. Our entries are reached through modules
 * that this writes there: given their paths, Deno would link this checkout, and resolve the lockfile again.
 */
async function importMapOf(
  { entries, config }: Tree,
  folder: URL,
): Promise<Record<string, unknown>> {
  const imports = { ...propertiesOf(config.imports) };
  for (const [specifier, path] of entries) {
    const file = new URL(`${specifier.replaceAll("/", "_")}.ts`, folder);
    await Deno.writeTextFile(file, `export * from "${new URL(path, ROOT)}";`);
    imports[specifier] = file.href;
  }
  return imports;
}

/** Returns the names of the values that a module exports. */
function namesOf(source: string): string[] {
  const declared = source.matchAll(DECLARATION).map(([, name = ""]) => name);
  const listed = source.matchAll(LIST)
    .flatMap(([, list = ""]) => list.split(","))
    .flatMap((item) => /^(?:\w+ as )?(\w+)$/.exec(item.trim())?.slice(1) ?? []);
  return [...new Set([...declared, ...listed])];
}

function entryLines(entry: string, source: string, ours: Tree): string[] {
  const path = ours.entries.get(entry);
  if (path === undefined) {
    throw new Error(`Cannot run released tests: the entry ${entry} is gone`);
  }
  const from = `from "${new URL(path, ROOT)}";`;
  if (!source.includes("import.meta.main")) return [`export * ${from}`];
  // Tests start the command line by the path of its entry.
  return [
    `export * ${from}`,
    `import { main } ${from}`,
    "if (import.meta.main) Deno.exitCode = await main(Deno.args);",
  ];
}

/** Exports an internal name. If it is gone, only the tests that call it fail, not all that import it. */
function internalLine(
  name: string,
  path: string,
  homes: ReadonlyMap<string, readonly string[]>,
): string {
  const [home] = (homes.get(name) ?? [])
    .toSorted((a, b) => likeness(b, path) - likeness(a, path));
  if (home !== undefined) {
    return `export { ${name} } from "${new URL(home, ROOT)}";`;
  }
  const message = `This checkout has no ${name}, which was in ${path}`;
  return `export function ${name}() { throw new Error("${message}"); }`;
}

/** Returns the share of words that two paths have in common, from 0 to 1. */
function likeness(one: string, other: string): number {
  const wordsOf = (path: string): Set<string> => new Set(path.split(/[/_.]/));
  const [a, b] = [wordsOf(one), wordsOf(other)];
  return a.intersection(b).size / a.union(b).size;
}
