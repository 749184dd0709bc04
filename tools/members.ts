import { fileURLToPath } from "node:url";

/** A package of this checkout. */
export interface Member {
  /** Folder of the package, with a slash at its end. */
  readonly folder: URL;
  /** Name with the scope, such as `@devts/transport`. */
  readonly name: string;
  /** Semantic version. */
  readonly version: string;
  /** Files by entry, such as `{ "./tcp": "./tcp.ts" }`. */
  readonly exports: ReadonlyMap<string, string>;
}

/** Root of the checkout. */
export const ROOT: URL = new URL("../", import.meta.url);

/**
 * Path of the configuration for examples and tests, which links the checkout and adds their libraries. It is
 * outside the workspace, since `deno task` and `deno link` download every package of that.
 */
export const TEST_CONFIG: string = fileURLToPath(
  new URL("examples/deno.json", ROOT),
);

/** Returns the published packages in the order of the workspace, and the root package last. */
export async function publishedMembers(): Promise<readonly Member[]> {
  const { workspace } = await readConfig(ROOT);
  if (!Array.isArray(workspace)) {
    throw new SyntaxError("Cannot read deno.json: no workspace");
  }
  const folders = [...workspace.map((path) => new URL(`${path}/`, ROOT)), ROOT];
  const members = await Promise.all(folders.map(async (folder) => {
    const config = await readConfig(folder);
    if (config.name === undefined || config.publish === false) return [];
    return [toMember(folder, config)];
  }));
  return members.flat();
}

/**
 * Reads one package of the checkout, published or not.
 *
 * @throws {SyntaxError} If its `deno.json` has no name, version or exports.
 */
export async function readMember(folder: URL): Promise<Member> {
  return toMember(folder, await readConfig(folder));
}

/**
 * Returns the package that a `deno.json` describes.
 *
 * @throws {SyntaxError} If it has no name, version or exports.
 */
export function toMember(
  folder: URL,
  config: Readonly<Record<string, unknown>>,
): Member {
  const { name, version, exports } = config;
  if (typeof name !== "string" || typeof version !== "string") {
    throw new SyntaxError(
      `Cannot read ${folder}deno.json: it needs a name and a version`,
    );
  }
  const entries = typeof exports === "string" ? { ".": exports } : exports;
  if (!isRecord(entries)) {
    throw new SyntaxError(`Cannot read ${folder}deno.json: it needs exports`);
  }
  const pairs = Object.entries(entries).map(([entry, file]) =>
    [entry, String(file)] as const
  );
  return { folder, name, version, exports: new Map(pairs) };
}

/** Parses a `deno.json`. */
export function parseConfig(text: string): Readonly<Record<string, unknown>> {
  const value: unknown = JSON.parse(text);
  if (!isRecord(value)) {
    throw new SyntaxError("Cannot read deno.json: not an object");
  }
  return value;
}

async function readConfig(
  folder: URL,
): Promise<Readonly<Record<string, unknown>>> {
  return parseConfig(await Deno.readTextFile(new URL("deno.json", folder)));
}

function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** Yields the files under a folder with one of these endings, except hidden, installed and built ones. */
export async function* filesUnder(
  folder: URL,
  ...endings: readonly string[]
): AsyncIterable<URL> {
  for await (const { name, isDirectory } of Deno.readDir(folder)) {
    if (/^(?:\.|node_modules$|dist$)/.test(name)) continue;
    if (isDirectory) {
      yield* filesUnder(new URL(`${name}/`, folder), ...endings);
    } else if (endings.some((ending) => name.endsWith(ending))) {
      yield new URL(name, folder);
    }
  }
}
