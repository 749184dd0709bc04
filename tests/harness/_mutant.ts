/** Loads the modules of a folder with a planted fault, to show that tests find it. */
import { pathToFileURL } from "node:url";
import { faultTest, type Test } from "../../tools/runner/_depth.ts";
import { ROOT } from "../../tools/members.ts";

/** A change of one module that breaks a rule. */
export interface Mutation {
  /** The file name of the module. */
  readonly file: string;
  /** The code that keeps the rule. It must occur once. */
  readonly code: string;
  /** The code in its place. */
  readonly fault: string;
  /** The folder of the module, from the root of the checkout. @default {"node/coordination/"} */
  readonly folder?: string;
  /** The subfolders to copy, each with a slash at its end. @default {all} */
  readonly only?: readonly string[];
}

/** Matches a relative import. Those of types alone do not count, as they load nothing. */
const IMPORT = /^((?:import|export) (?!type )[^"]*from ")(\.\.?\/[^"]+)/gm;

/** The exports of modules with a fault. */
export type Mutant = Record<string, unknown>;

/** The texts of the modules of a folder, one of which has a fault. */
interface Planted {
  readonly source: URL;
  /** The text of each module, by its URL. */
  readonly texts: ReadonlyMap<string, string>;
  readonly file: string;
}

/** The modules under each folder that has been read, by its URL. */
const folders = new Map<string, readonly [string, string][]>();

/**
 * Returns a test that passes the exports of some modules with a fault to `check`. The depth of the run may skip it,
 * but it always fails if the fault does not quote the source.
 *
 * @param modules File names, or paths from the folder of the mutation.
 */
export function mutantTest(
  name: string,
  mutation: Mutation,
  modules: readonly string[],
  check: (mutant: Mutant) => unknown,
): Test {
  try {
    const planted = plant(mutation);
    return faultTest(name, async () => check(await load(planted, modules)));
  } catch (error) {
    return { name, fn: () => Promise.reject(error) };
  }
}

function plant(
  { file, code, fault, folder = "node/coordination/", only = [""] }: Mutation,
): Planted {
  const source = new URL(folder, ROOT);
  const texts = new Map(only.flatMap((path) => {
    const url = new URL(path, source);
    const modules = folders.get(url.href) ?? [...modulesIn(url)];
    folders.set(url.href, modules);
    return modules;
  }));
  const urls = named(texts, file);
  if (urls.length === 0) throw new Error(`There is no ${file}`);
  for (const url of urls) {
    const parts = texts.get(url)?.split(code) ?? [];
    if (parts.length !== 2) {
      throw new Error(`${file} has "${code}" ${parts.length - 1} times`);
    }
    texts.set(url, parts.join(fault));
  }
  return { source, texts, file };
}

function named(texts: Planted["texts"], name: string): string[] {
  return [...texts.keys()].filter((url) => url.split("/").at(-1) === name);
}

/** Imports modules. It copies only those that lead to the fault, as each copy must be compiled again. */
async function load(
  { source, texts, file }: Planted,
  modules: readonly string[],
): Promise<Mutant> {
  const copied = new Set(named(texts, file));
  const imports = [...texts].flatMap(([from, text]) =>
    Array.from(
      text.matchAll(IMPORT),
      ([, , specifier = ""]) => ({ from, to: new URL(specifier, from).href }),
    )
  );
  // The loop also visits the modules that it adds.
  for (const url of copied) {
    for (const { from, to } of imports) if (to === url) copied.add(from);
  }
  const target = await Deno.makeTempDir();
  const moved = (url: string): string =>
    copied.has(url)
      ? `${pathToFileURL(target)}/${url.slice(source.href.length)}`
      : url;
  try {
    for (const [url, text] of texts) {
      if (!copied.has(url)) continue;
      await Deno.mkdir(new URL(".", moved(url)), { recursive: true });
      await Deno.writeTextFile(
        new URL(moved(url)),
        text.replace(
          IMPORT,
          (_, start: string, specifier: string) =>
            start + moved(new URL(specifier, url).href),
        ),
      );
    }
    const exports = modules.map((name) =>
      import(moved(named(texts, name).at(-1) ?? new URL(name, source).href))
    );
    return Object.assign({}, ...await Promise.all(exports));
  } finally {
    await Deno.remove(target, { recursive: true });
  }
}

/** Yields the URL and the text of each module under a folder, except tests. */
function* modulesIn(folder: URL): Generator<[string, string]> {
  for (const { name, isDirectory } of Deno.readDirSync(folder)) {
    if (isDirectory) yield* modulesIn(new URL(`${name}/`, folder));
    if (!/^[a-z0-9]\w*(?<!_test)\.ts$/.test(name)) continue;
    yield [folder.href + name, Deno.readTextFileSync(new URL(name, folder))];
  }
}
