/**
 * The rule by which a test file of a release counts as one of public behaviour. Each file in `devts/`,
 * `node/objects/` and `node/tests/` does, unless it
 *
 * - is the unit test of an internal module: `x_test.ts` imports `x.ts`, which is no entry,
 * - needs internal modules, and starts no node,
 * - has no test of its own, but only calls a conformance suite, which would be ours,
 * - is a search over seeds: `simulated…_test.ts`, or
 * - plants faults in the text of the implementation, with `_mutant.ts`, and does not itself call `createNode`.
 */
import { resolve } from "../../tools/checks/import_graph.ts";
import { scan } from "../../tools/checks/scan.ts";
import { entryOf, isProduct, MUTANTS, type Tree } from "./forwarding.ts";

const FILES = /^(?:devts|node\/objects|node\/tests)\/.*_test\.ts$/;
const SEARCH = /\/simulated\w*_test\.ts$/;
const STARTS_NODE = /\b(?:createNode|new Node)[<(]/;

/** Returns the paths of the test files of public behaviour. */
export function publicTests(release: Tree): string[] {
  return [...release.sources.keys()].filter((path) =>
    FILES.test(path) && !SEARCH.test(path) && isPublic(release, path)
  ).sort();
}

/**
 * Returns true if this checkout has all the code of a test file and of its support files, so that it already runs as
 * ours. Imports may differ, and ours may have further tests and functions.
 */
export function isUnchanged(test: string, release: Tree, ours: Tree): boolean {
  const files = new Set([test]);
  // The loop also visits the support files that it adds.
  for (const file of files) {
    if (!blocksOf(release, file).isSubsetOf(blocksOf(ours, file))) return false;
    for (const path of importsOf(release, file)) {
      if (!isProduct(path) && path !== MUTANTS) files.add(path);
    }
  }
  return true;
}

/** Returns the code of a file without its imports, split at the empty lines of the top level. */
function blocksOf({ sources }: Tree, file: string): Set<string> {
  const code = sources.get(file)?.replace(/^import [^;]*;\n/gm, "");
  return new Set(code?.trim().split(/\n\n+(?=\S)/));
}

function isPublic(release: Tree, test: string): boolean {
  const isInternal = (path: string): boolean =>
    isProduct(path) && entryOf(release, path) === null;
  const source = release.sources.get(test) ?? "";
  if (!source.includes("Deno.test(")) return false;
  const own = importsOf(release, test);
  const subject = test.replace(/_test\.ts$/, ".ts");
  if (own.includes(subject) && isInternal(subject)) return false;
  if (own.includes(MUTANTS) && !source.includes("createNode(")) return false;
  const files = new Set([test]);
  let needsInternals = false;
  // The loop also visits the support files that it adds.
  for (const file of files) {
    if (STARTS_NODE.test(release.sources.get(file) ?? "")) return true;
    for (const path of importsOf(release, file)) {
      if (!isProduct(path)) files.add(path);
      needsInternals ||= isInternal(path);
    }
  }
  return !needsInternals;
}

/** Returns the paths of the modules of the release whose code a file imports. */
function importsOf({ sources, entries }: Tree, file: string): string[] {
  return scan(sources.get(file) ?? "").imports
    .filter(({ typeOnly }) => !typeOnly)
    .flatMap(({ specifier }) =>
      specifier.startsWith(".")
        ? resolve(file, specifier)
        : entries.get(specifier) ?? []
    );
}
