/** Finds the files that `deno task search` runs. */
import { filesUnder } from "../members.ts";

/** Matches a call that registers a seeded test. */
const REGISTERS = /^\s*testSeed(?:s|Loop)\(/m;
/** Matches a relative import, except that of the module which defines these functions. */
const IMPORT = /^(?:import .*|\}) from "(\.[^"]*(?<!\/seeds)\.ts)";$/gm;

/** Returns the paths of the test files that register seeded tests, themselves or through a module that they import. */
export async function seededFiles(root: URL): Promise<string[]> {
  const texts = new Map<string, string>();
  for await (const file of filesUnder(root, ".ts")) {
    texts.set(file.href, await Deno.readTextFile(file));
  }
  const registers = (url: string): boolean =>
    REGISTERS.test(texts.get(url) ?? "");
  return [...texts]
    .filter(([url]) => url.endsWith("_test.ts"))
    .filter(([url, text]) =>
      registers(url) ||
      text.matchAll(IMPORT).some(([, path = ""]) =>
        registers(new URL(path, url).href)
      )
    )
    .map(([url]) => url.slice(root.href.length)).sort();
}
