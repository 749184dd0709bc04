/**
 * `deno task generate` writes `devts/exports/`, and bundles the scripts for browsers into string constants.
 *
 * A string survives whatever bundles the server, while the text of a function does not. The results are
 * committed, as a checkout and JSR have no build step. The lockfile pins esbuild and Preact, so they are the same everywhere.
 *
 * @module
 */
import { fileURLToPath } from "node:url";
import { build, type BuildOptions, stop } from "esbuild";
// The import makes Deno download the package.
import "preact";
import { ROOT } from "../members.ts";
import { subpaths } from "./subpaths.ts";

interface Script {
  readonly path: string;
  readonly name: string;
  readonly about: string;
  /** The entry module, with paths from the root. */
  readonly entry: string;
  readonly options: BuildOptions;
}

const PREACT_LICENCE = await Deno.readTextFile(
  new URL("../LICENSE", import.meta.resolve("preact")),
);

const SCRIPTS: readonly Script[] = [{
  path: "devts/gateway/client_script.generated.ts",
  name: "CLIENT_SCRIPT",
  about: "The module `client.js`, for pages without a bundler.",
  entry: 'export * from "./devts/client/mod.ts";',
  options: { format: "esm", minify: true, lineLimit: 120 },
}, {
  path: "devts/inspect/page/script.generated.ts",
  name: "PAGE_SCRIPT",
  about: "The script of the dashboard.",
  entry: 'import "./devts/inspect/ui/main.tsx";',
  options: {
    format: "iife",
    minify: true,
    lineLimit: 120,
    jsx: "automatic",
    banner: { js: `/*! This script includes Preact.\n\n${PREACT_LICENCE}*/` },
    // There is no node_modules in which esbuild could find them.
    alias: Object.fromEntries(
      ["preact", "preact/hooks", "preact/jsx-runtime"].map((
        name,
      ) => [name, fileURLToPath(import.meta.resolve(name))]),
    ),
  },
}];

/** Returns the text that each generated file should have, by its path. */
export async function generatedFiles(): Promise<Map<string, string>> {
  const files = new Map<string, string>();
  try {
    for (const script of SCRIPTS) files.set(script.path, await textOf(script));
  } finally {
    await stop();
  }
  for (const [path, text] of await subpaths()) {
    files.set(`devts/exports/${path}.ts`, text);
  }
  return files;
}

async function textOf(script: Script): Promise<string> {
  const root = fileURLToPath(ROOT);
  const { outputFiles } = await build({
    ...script.options,
    stdin: { contents: script.entry, resolveDir: root },
    absWorkingDir: root,
    bundle: true,
    target: "es2022",
    tsconfigRaw: {},
    write: false,
  });
  const code = outputFiles.map(({ text }) => text).join("");
  return `// deno-fmt-ignore-file
// Written by \`deno task generate\`. Run that again after a change of the sources, or a merge conflict here.

/** ${script.about} */
export const ${script.name}: string = \`${code.replace(/\\|`|\$\{/g, "\\$&")}\`;
`;
}

if (import.meta.main) {
  for (const [path, text] of await generatedFiles()) {
    await Deno.writeTextFile(new URL(path, ROOT), text);
  }
}
