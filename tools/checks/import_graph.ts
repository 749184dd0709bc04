/**
 * What the imports of all modules say together: circles, pairs of folders, and parts of tests.
 *
 * @module
 */
import type { Scan } from "./scan.ts";

/** A place at which a file breaks a rule. */
export interface Violation {
  /** Path of the file from the root of the checkout. */
  readonly file: string;
  /** Number of the line, from 1. */
  readonly line: number;
  /** The rule, and the code that breaks it. */
  readonly rule: string;
}

/** A node has behaviours, and a behaviour has methods of the node: each type names the other. */
const RECURSIVE_TYPES = {
  from: "node/behaviours/scope.ts",
  to: "node/node.ts",
};

/**
 * Finds circles of imports, those of types included: files in a circle can only be read and
 * changed together. Reports each circle once, at its first file.
 */
export function circles(modules: ReadonlyMap<string, Scan>): Violation[] {
  const violations: Violation[] = [];
  for (const file of [...modules.keys()].sort()) {
    const circle = circleOf(file, modules);
    const isFirst = circle !== null && circle.every((other) => file <= other);
    if (!isFirst) continue;
    const next = modules.get(file)?.imports.find(({ specifier }) =>
      resolve(file, specifier) === circle[1]
    );
    const rule = `no circle of imports: ${[...circle, file].join(" → ")}`;
    violations.push({ file, line: next?.line ?? 1, rule });
  }
  return violations;
}

/** Returns the shortest circle of imports that begins with a file, or `null` if there is none. */
function circleOf(
  file: string,
  modules: ReadonlyMap<string, Scan>,
): readonly string[] | null {
  const paths = new Map<string, readonly string[]>([[file, [file]]]);
  // The loop also visits the entries that it adds.
  for (const [from, path] of paths) {
    for (const { specifier, typeOnly } of modules.get(from)?.imports ?? []) {
      if (!specifier.startsWith(".")) continue;
      const target = resolve(from, specifier);
      const { from: one, to: other } = RECURSIVE_TYPES;
      if (typeOnly && from === one && target === other) continue;
      if (target === file) return path;
      if (!paths.has(target)) paths.set(target, [...path, target]);
    }
  }
  return null;
}

/**
 * Finds pairs of folders whose code imports from each other, so that neither can be read or
 * changed alone. A folder and its subfolders are one part. Reports each import of the direction
 * that has fewer. Tests may import from anywhere.
 *
 * @param isTrial Returns true for tests and their parts.
 */
export function mutualFolders(
  modules: ReadonlyMap<string, Scan>,
  isTrial: (path: string) => boolean,
): Violation[] {
  const imports = new Map<string, Violation[]>();
  for (const [file, module] of modules) {
    if (isTrial(file)) continue;
    const from = parentOf(file);
    for (const { specifier, line, typeOnly } of module.imports) {
      if (typeOnly || !specifier.startsWith(".")) continue;
      const to = parentOf(resolve(file, specifier));
      if (contains(from, to) || contains(to, from)) continue;
      const rule =
        `${from}/ and ${to}/ do not import code from each other: "${specifier}"`;
      const key = `${from} ${to}`;
      imports.set(key, [...imports.get(key) ?? [], { file, line, rule }]);
    }
  }
  return [...imports].flatMap(([key, violations]) => {
    const [from, to] = key.split(" ");
    const others = imports.get(`${to} ${from}`);
    if (from === undefined || to === undefined || !others) return [];
    const isFewer = violations.length < others.length ||
      violations.length === others.length && from < to;
    return isFewer ? violations : [];
  });
}

function parentOf(path: string): string {
  return path.slice(0, Math.max(0, path.lastIndexOf("/")));
}

function contains(folder: string, other: string): boolean {
  return folder === "" || `${other}/`.startsWith(`${folder}/`);
}

/** Returns the files of test suites and simulations that only tests, `testing.ts` and each other import. */
export function partsOfTesting(
  modules: ReadonlyMap<string, Scan>,
): ReadonlySet<string> {
  const importers = new Map<string, string[]>();
  for (const [path, { imports }] of modules) {
    for (const { specifier } of imports) {
      if (!specifier.startsWith(".")) continue;
      const target = resolve(path, specifier);
      importers.set(target, [...importers.get(target) ?? [], path]);
    }
  }
  const parts = new Set(
    [...importers.keys()].filter((path) =>
      /(?:^node\/sim|\/suites)\/[^/]+$/.test(path)
    ),
  );
  // Removing a file may also remove those that it imports, so this repeats until nothing changes.
  for (let size = -1; size !== parts.size;) {
    size = parts.size;
    for (const part of parts) {
      const isPart = (importers.get(part) ?? []).every((path) =>
        isTest(path) || isTesting(path) || parts.has(path)
      );
      if (!isPart) parts.delete(part);
    }
  }
  return parts;
}

/** Returns true for `_name.ts`, which supports tests and is not published. */
export function isSupport(path: string): boolean {
  return /(?:^|\/)_[^/]+\.ts$/.test(path);
}

/** Returns true for a test, or a file that supports tests. */
export function isTest(path: string): boolean {
  return path.endsWith("_test.ts") || isSupport(path);
}

/** Returns true for `testing.ts`, which exports tests for other packages. */
export function isTesting(path: string): boolean {
  return /(?:^|\/)testing\.ts$/.test(path);
}

/** Returns the path that a relative specifier leads to. */
export function resolve(path: string, specifier: string): string {
  return new URL(specifier, `file:///${path}`).pathname.slice(1);
}
