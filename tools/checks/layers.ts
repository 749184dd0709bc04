/**
 * The rules about which folder may import what, and about the code of folders that run anywhere.
 *
 * @module
 */

import {
  circles,
  isSupport,
  isTest,
  isTesting,
  mutualFolders,
  partsOfTesting,
  resolve,
  type Violation,
} from "./import_graph.ts";
import { filesUnder } from "../members.ts";
import { lineAt, type Scan, scan } from "./scan.ts";

export type { Violation } from "./import_graph.ts";

/** Folders of the library, with the packages of this project that each may import. */
const LAYERS: ReadonlyMap<string, readonly string[]> = new Map([
  ["transport", []],
  ["routing", []],
  ["protocol", []],
  ["plugins", ["transport"]],
  ["node", ["transport", "routing", "protocol"]],
]);

/** Folders of the package `@devts/devts`. They import each other by path. */
const MAIN = new Set(["", "devts"]);

/** The folders of `devts/`, from the bottom up. Each imports only from lower rows. */
const LEVELS: readonly (readonly string[])[] = [
  ["client", "codec.ts", "compose", "exports", "postgres"],
  ["testing", "work"],
  ["documents", "jobs", "rate_limit", "sessions", "topics", "workflows"],
  ["adapters", "admin", "backup", "define", "gateway", "search"],
  ["inspect"],
  ["cli"],
];

/** Folders whose code uses no runtime, and gets the clock and random numbers from its caller. */
const NEUTRAL = new Set(["routing", "protocol", "node"]);

/** Folders that test, measure and build the packages. They import each other by path. */
const TOOLING = new Set(["tools", "bench", "tests"]);

/** The seeds of random tests. */
const SEEDS = "tests/harness/seeds.ts";
/** The support that the tests of all packages share. */
const SHARED: readonly string[] = [
  SEEDS,
  "tests/harness/_mutant.ts",
  "tools/runner/_depth.ts",
  "tools/runner/_ports.ts",
];

/** Files that use the sockets of Node.js. */
const NODE_SOCKET_FILES: ReadonlySet<string> = new Set([
  "transport/closable_tls.ts",
  "transport/node_conn.ts",
  "transport/node_sockets.ts",
  "transport/node_tls.ts",
  "transport/node_trust.ts",
  "transport/shared_server.ts",
  "transport/websocket_listener.ts",
]);
const NODE_SOCKETS: ReadonlySet<string> = new Set([
  "node:net",
  "node:stream",
  "node:timers",
  "node:tls",
]);

/** File that prints the messages of a node unless the program gives it a logger. */
const DEFAULT_LOGGER = "devts/compose/create_node.ts";

/** The only files of a neutral folder that need a runtime: the parts of `sqlite()`. */
const SQLITE = /^node\/storage\/sqlite\//;
const NODE_FILES: ReadonlySet<string> = new Set([
  "node:buffer",
  "node:fs",
  "node:fs/promises",
  "node:path",
  "node:process",
  "node:timers",
  "node:zlib",
]);

/** The only file of `node/` that imports code of another folder: it connects to NATS as the router does. */
const NATS_REGISTERS = "node/coordination/nats.ts";

/** File that reads the clock of the runtime. */
const CLOCK = "routing/clock.ts";

/** The only modules of another package from which a node imports more than types, except in its formats. */
const TIMERS = ["@devts/routing/clock", "@devts/routing/internal"];

/** Parts of `node/` that build on a node. Its core works without them. */
const ON_TOP =
  /^node\/(?:(?:state|coordination|objects|database|processes|storage|sim)\/|internal\.ts)/;

/** The core only passes a storage on to the features. */
const STORAGE_TYPES = "node/storage/types.ts";

/** Matches the folders with formats of messages, which know the types of their neighbours only. */
const WIRE = /^node\/(?:\w+\/)?wire\//;

const AMBIENT =
  /(?<![\w$.])(?:globalThis\.)?(?:Date\.now|new\s+Date(?=\s*\(\s*\))|Math\.random|performance\.now|setTimeout|setInterval|systemClock)\b/g;

/** A file under examination. */
interface Source {
  readonly path: string;
  /** Top-level folder, or an empty string. */
  readonly folder: string;
  readonly isTest: boolean;
  readonly isBench: boolean;
  /** True for `testing.ts`, which exports tests for other packages, and for its private parts. */
  readonly isTesting: boolean;
}

/**
 * Checks all modules under a folder against the rules. Skips folders whose name starts with a dot.
 *
 * @returns The files that were checked, and the violations.
 */
export async function checkTree(
  root: URL,
): Promise<{ files: readonly string[]; violations: readonly Violation[] }> {
  const files = await Array.fromAsync(
    filesUnder(root, ".ts", ".tsx"),
    ({ pathname }) => pathname.slice(root.pathname.length),
  );
  const modules = new Map<string, Scan>();
  for (const file of files.sort()) {
    modules.set(file, scan(await Deno.readTextFile(new URL(file, root))));
  }
  return { files, violations: checkModules(modules) };
}

/**
 * Checks modules against the rules. A file in `suites/` or `node/sim/` that only tests and
 * `testing.ts` import counts as a part of those.
 *
 * @param modules The modules by path from the root of the checkout, with forward slashes.
 */
export function checkModules(
  modules: ReadonlyMap<string, Scan>,
): readonly Violation[] {
  const parts = partsOfTesting(modules);
  const isTrial = (path: string): boolean =>
    isTest(path) || path.endsWith("_bench.ts") || isTesting(path) ||
    parts.has(path);
  const broken = [...modules].flatMap(([path, { code, imports }]) => {
    const source: Source = {
      path,
      folder: folderOf(path),
      isTest: isTest(path),
      isBench: path.endsWith("_bench.ts"),
      isTesting: isTesting(path) || parts.has(path),
    };
    const broken = imports.flatMap(({ specifier, line, typeOnly }) =>
      brokenByImport(source, specifier, typeOnly).map((rule) => ({
        file: path,
        line,
        rule,
      }))
    );
    return [...broken, ...brokenByCode(source, code)];
  });
  return [
    ...broken,
    // This example shows that files with definitions may import each other.
    ...circles(modules).filter(({ file }) =>
      !file.startsWith("examples/marketplace/features/")
    ),
    ...mutualFolders(modules, isTrial),
  ];
}

/** Returns a violation as a line of text: `file:line: rule`. */
export function format({ file, line, rule }: Violation): string {
  return `${file}:${line}: ${rule}`;
}

function brokenByImport(
  source: Source,
  specifier: string,
  typeOnly: boolean,
): string[] {
  if (/^\.{0,2}\//.test(specifier)) {
    const mayUse = source.isTest || source.isBench ||
      TOOLING.has(source.folder);
    if (isSupport(specifier) && !mayUse) {
      return [`only tests import the support of tests: "${specifier}"`];
    }
    return [
      ...brokenByPath(source, specifier),
      ...brokenByPart(source, specifier, typeOnly),
    ];
  }
  const own = /^@devts\/([^/]+)/.exec(specifier)?.[1];
  if (own !== undefined) {
    const isExempt = TIMERS.includes(specifier) && !WIRE.test(source.path);
    return brokenByOwn(source, own, typeOnly || isExempt);
  }
  return brokenByOthers(source, specifier);
}

function brokenByPath(
  { path, folder, isTest }: Source,
  specifier: string,
): string[] {
  const target = resolve(path, specifier);
  const targetFolder = folderOf(target);
  if (targetFolder === folder) return [];
  if (MAIN.has(folder) && MAIN.has(targetFolder)) return [];
  // Tests of all packages together use the support of each package's tests.
  const isOfAll = isTest && (MAIN.has(folder) || folder === "tests");
  if ((isOfAll || path === SEEDS) && isSupport(target)) return [];
  if (isTest && SHARED.includes(target)) return [];
  if (TOOLING.has(targetFolder) && (MAIN.has(folder) || TOOLING.has(folder))) {
    return [];
  }
  return [`imports from another folder use the package name: "${specifier}"`];
}

/** Checks an import within a package against the rules about its parts. */
function brokenByPart(
  { path, isTest, isBench, isTesting }: Source,
  specifier: string,
  typeOnly: boolean,
): string[] {
  if (isTest || isBench || isTesting) return [];
  const target = resolve(path, specifier);
  const [from, to] = [path, target].map((one) =>
    /^devts\/([^/]+)/.exec(one)?.[1]
  );
  if (from && to && from !== to && levelOf(from) <= levelOf(to)) {
    return [`devts/${from} imports only from lower levels: "${specifier}"`];
  }
  if (WIRE.test(path)) {
    const isFormat = target.startsWith("node/wire/") ||
      WIRE.exec(target)?.[0] === WIRE.exec(path)?.[0];
    if (typeOnly || isFormat) return [];
    return [`wire/ imports types only from its neighbours: "${specifier}"`];
  }
  if (typeOnly && target === STORAGE_TYPES) return [];
  if (path.startsWith("node/") && !ON_TOP.test(path) && ON_TOP.test(target)) {
    return [`the core of node/ does not import from "${specifier}"`];
  }
  if (!/\/sim\//.test(path) && /\/sim\//.test(target)) {
    return [`only tests import the simulator: "${specifier}"`];
  }
  return [];
}

function levelOf(folder: string): number {
  return LEVELS.findIndex((level) => level.includes(folder));
}

function folderOf(path: string): string {
  return path.includes("/") ? path.slice(0, path.indexOf("/")) : "";
}

function brokenByOwn(
  { path, folder, isTest, isBench, isTesting }: Source,
  own: string,
  typeOnly: boolean,
): string[] {
  const allowed = LAYERS.get(folder);
  if (allowed === undefined) return [];
  if (own === folder) {
    return [`imports within a folder use a path, not "@devts/${own}"`];
  }
  const isTrial = isTest || isBench || isTesting;
  // Tests of a node use real transports and routers, and its public API.
  if (folder === "node" && isTrial) return [];
  if (path === NATS_REGISTERS && own === "routing") return [];
  if (!allowed.includes(own)) {
    return [`${folder}/ does not import "@devts/${own}"`];
  }
  if (folder === "node" && !typeOnly) {
    return [
      `node/ imports types only (\`import type\`), also from "@devts/${own}"`,
    ];
  }
  return [];
}

function brokenByOthers(
  { path, folder, isTest, isTesting }: Source,
  specifier: string,
): string[] {
  const name = packageName(specifier);
  if (name === "@std/assert" || name === "fast-check") {
    if (isTest || isTesting) return [];
    return [`"${name}" only in *_test.ts, testing.ts and their private parts`];
  }
  if (name === "@std/log") {
    if (
      path === DEFAULT_LOGGER || path.startsWith("devts/cli/") ||
      ["examples", "tools"].includes(folder)
    ) {
      return [];
    }
    if (folder === "tests" && isTest) return [];
    return [
      `"@std/log" only in ${DEFAULT_LOGGER}, devts/cli/, examples/ and tools/`,
    ];
  }
  if (name === "msgpackr") {
    // The codec of this name is compared with it.
    if (isTest || TOOLING.has(folder)) return [];
    return [`"msgpackr" only in *_test.ts, tools/ and bench/`];
  }
  if (name === "@peculiar/x509" || name === "reflect-metadata") {
    const isFree = isTest || TOOLING.has(folder) || folder === "examples";
    if (path === "transport/x509.ts" || isFree) return [];
    return [
      `"${name}" only in transport/x509.ts, examples/, tests, tools/ and bench/`,
    ];
  }
  if (name === "node:sqlite") {
    // Databases run in a worker thread, which only Deno, Node.js and Bun have.
    const isFree = isTest || TOOLING.has(folder) || folder === "examples";
    // The lock of a PGlite is an empty database, which loads only for one with a folder.
    const isLock = path === "devts/postgres/folder_lock.ts";
    if (SQLITE.test(path) || isLock || isFree) return [];
    return [
      `"${name}" only in the worker of sqlite(), examples/, tests, tools/ and bench/`,
    ];
  }
  // It renames a copied database once the copy is complete.
  if (SQLITE.test(path) && NODE_FILES.has(specifier)) return [];
  if (NODE_SOCKET_FILES.has(path) && NODE_SOCKETS.has(name)) return [];
  if (name === "d3-force") {
    if (path === "routing/picture_layout.ts" || isTest) return [];
    return [`"${name}" only in routing/picture_layout.ts and tests`];
  }
  if (name.startsWith("@nats-io/")) {
    const isNats = /^routing\/nats\//.test(path) || path === NATS_REGISTERS;
    if (isNats || isTest || TOOLING.has(folder)) return [];
    return [
      `"${name}" only in routing/nats/, ${NATS_REGISTERS}, tests, tools/ and bench/`,
    ];
  }
  // The one priority queue of all packages.
  if (folder === "node" && name === "tinyqueue") return [];
  if (LAYERS.has(folder) && !isTest && !/^@std\/[^/]+$/.test(name)) {
    return [`${folder}/ imports "@std/*" only, not "${specifier}"`];
  }
  return [];
}

/** Returns the package of a specifier without registry, version and path, such as `@std/log`. */
function packageName(specifier: string): string {
  const match = /^(?:npm:|jsr:)?\/?((?:@[^/]+\/)?[^/@]+)/.exec(specifier);
  return match?.[1] ?? specifier;
}

function brokenByCode(source: Source, code: string): Violation[] {
  const { path, folder, isTest, isBench, isTesting } = source;
  if (!NEUTRAL.has(folder) || isTest || isBench) return [];
  // Its locks need the permissions of Deno, and real time.
  if (SQLITE.test(path)) return [];
  const broken: Violation[] = [];
  if (!isTesting) {
    for (
      const { index } of code.matchAll(/(?<![\w$.])(?:globalThis\.)?Deno\b/g)
    ) {
      broken.push({
        file: path,
        line: lineAt(code, index),
        rule: `${folder}/ runs in any runtime, so it does not use Deno`,
      });
    }
  }
  if (path === CLOCK) return broken;
  for (const { 0: what, index } of code.matchAll(AMBIENT)) {
    const rule =
      `${folder}/ gets time and random numbers from its context, not from ${what}`;
    broken.push({ file: path, line: lineAt(code, index), rule });
  }
  return broken;
}
