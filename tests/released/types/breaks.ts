/** Loads two checkouts into one compiler, and compares all exports of their public entries. */
import ts from "typescript";
import { resolve } from "../../../tools/checks/import_graph.ts";
import type { Tree } from "../forwarding.ts";
import { Comparison } from "./comparison.ts";

/** The modules and entries of a checkout. */
export type Sources = Pick<Tree, "sources" | "entries">;

const OPTIONS: ts.CompilerOptions = {
  strict: true,
  exactOptionalPropertyTypes: true,
  allowImportingTsExtensions: true,
  noEmit: true,
  target: ts.ScriptTarget.ESNext,
  module: ts.ModuleKind.ESNext,
  types: [],
};
/** Matches the name under which the compiler knows a file of a checkout. */
const OWN_FILE = /^\/(released|ours)\/(.*)/;

/** Returns a line for each change at which a program of the release may no longer compile. */
export function breaksOfTypes(released: Sources, ours: Sources): string[] {
  const program = load(released, ours);
  const checker = program.getTypeChecker();
  const comparison = new Comparison(
    checker,
    ({ fileName }) => OWN_FILE.test(fileName),
  );
  const moduleAt = (name: string): ts.Symbol | undefined => {
    const file = program.getSourceFile(name);
    return file && checker.getSymbolAtLocation(file);
  };
  const breaks: string[] = [];
  for (const [entry, path] of released.entries) {
    if (entry.endsWith("/internal")) continue;
    const before = moduleAt(`/released/${path}`);
    const after = moduleAt(`/ours/${ours.entries.get(entry)}`);
    if (before === undefined) throw new Error(`Cannot load ${entry}`);
    if (after === undefined) breaks.push(`${entry}: the entry is gone`);
    else breaks.push(...comparison.ofEntries(entry, before, after));
  }
  return [...new Set([...breaks, ...comparison.ofNamedTypes()])].sort();
}

/** Loads no other package, so the types of libraries are only compared by their names. */
function load(released: Sources, ours: Sources): ts.Program {
  const trees = new Map([["released", released], ["ours", ours]]);
  const host = ts.createCompilerHost(OPTIONS);
  host.getSourceFile = (name, version) => {
    const [, side = "", path = ""] = OWN_FILE.exec(name) ?? [];
    const text = trees.get(side)?.sources.get(path) ?? host.readFile(name);
    if (text === undefined) return undefined;
    return ts.createSourceFile(name, text, version);
  };
  host.resolveModuleNameLiterals = (specifiers, importer) => {
    const [, side = "", from = ""] = OWN_FILE.exec(importer) ?? [];
    return specifiers.map(({ text }) => {
      const path = text.startsWith(".")
        ? resolve(from, text)
        : trees.get(side)?.entries.get(text);
      return {
        resolvedModule: path === undefined
          ? undefined
          : { resolvedFileName: `/${side}/${path}`, extension: ".ts" },
      };
    });
  };
  const roots = [...trees].flatMap(([side, { entries }]) =>
    [...entries.values()].map((path) => `/${side}/${path}`)
  );
  return ts.createProgram(roots, OPTIONS, host);
}
