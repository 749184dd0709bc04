/**
 * Builds the npm package in `dist/`: JavaScript and types of each export of `deno.json`, bundled with
 * their dependencies.
 */
import {
  copyFileSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { fileURLToPath } from "node:url";
// @ts-ignore installed beside this file
import { rolldown } from "rolldown";
// @ts-ignore installed beside this file
import { isolatedDeclarationSync } from "rolldown/experimental";
// @ts-ignore installed beside this file
import { dts } from "rolldown-plugin-dts";
import { fileAt, read, readJson, resolver, ROOT } from "./sources.mjs";

const dist = new URL("dist/", ROOT);

/** Files by their name in the package. */
const input = {
  // Separate modules: `sqlite()` runs one in a worker, and `npx` the other.
  "_sqlite_worker": fileAt("node/storage/sqlite/worker.ts"),
  _devts: fileAt("tools/npm/_devts.mjs"),
  // It needs Node.js, so `browser` of the manifest leaves it out of `/testing`.
  _simulation: fileAt("devts/testing/simulation/search.ts"),
};
for (const [entry, path] of Object.entries(readJson("deno.json").exports)) {
  input[entry === "." ? "mod" : entry.slice(2)] = fileAt(path);
}

/**
 * Creates the types of each file without a type checker. `deno publish` checks that all exports have
 * explicit types.
 */
const generator = {
  emit: (code, file) => ({ code: isolatedDeclarationSync(file, code).code }),
};

/** Replaces module names in the examples of doc comments with those of this package. */
const names = {
  name: "names",
  renderChunk: (code) =>
    code.replace(
      /@devts\/(?:node|(?=(?:transport|routing|protocol|plugins)\b))/g,
      (name) => name === "@devts/node" ? "@devts/devts" : "@devts/devts/",
    ),
};

/** Makes each module that uses `Symbol.dispose` or `Symbol.asyncDispose` first define them where they are missing. */
const symbols = {
  name: "symbols",
  transform(code, file) {
    const source = fileAt("devts/compose/browser_symbols.ts");
    const isUser = /\bSymbol\.(?:asyncD|d)ispose\b/.test(code);
    if (!isUser || file === source || !/(?<!\.d)\.ts$/.test(file)) return null;
    return `${code}\nimport ${JSON.stringify(source)};`;
  },
};

/** Returns the licences of the packages that own these files, each text once. */
function notices(files) {
  const folders = files.flatMap((file) =>
    /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file.replaceAll("\\", "/"))
      ?.[0] ?? []
  );
  const owners = new Map();
  for (const folder of [...new Set(folders)].sort()) {
    const { name, version } = JSON.parse(
      readFileSync(`${folder}/package.json`, "utf8"),
    );
    const texts = readdirSync(folder).filter((file) =>
      /^(?:licen[cs]e|copyright|notice)/i.test(file)
    )
      .map((file) => readFileSync(`${folder}/${file}`, "utf8").trim());
    if (name === "deno-std") { // MIT, like this project
      texts.push(
        read("LICENSE").trim().replace(
          /^Copyright.*/m,
          "Copyright 2018-2026 the Deno authors",
        ),
      );
    }
    if (texts.length === 0) {
      throw new Error(`Cannot find the licence of ${name}`);
    }
    const text = texts.join("\n\n");
    owners.getOrInsert(text, []).push(`${name} ${version}`);
  }
  return [...owners].map(([text, packages]) =>
    `${packages.join(", ")}\n\n${text}\n`
  )
    .join(`\n${"-".repeat(80)}\n\n`);
}

rmSync(dist, { recursive: true, force: true });
const bundle = await rolldown({
  cwd: fileAt(""),
  input,
  external: /^node:|^yjs$|^pg$|^y-protocols\/|^@bull-board\//,
  platform: "node",
  // As CommonJS, the library for certificates would keep all its unused code.
  resolve: { mainFields: ["module", "main"] },
  // Pages run this code too, and these browsers lack `using`.
  transform: { target: ["node26", "chrome126", "firefox126", "safari18"] },
  tsconfig: false,
  plugins: [resolver, dts({ generator, tsconfig: false }), symbols, names],
});
const { output } = await bundle.write({
  dir: fileURLToPath(dist),
  chunkFileNames: "_shared/[name]-[hash].js",
  // V8 keeps the source in memory, and one character beyond Latin-1 doubles its size. The types keep their comments.
  charset: "ascii",
  comments: { jsdoc: false },
  // TypeScript supports `using`, but its default libraries lack the types.
  banner: ({ fileName }) =>
    fileName.endsWith(".d.ts")
      ? '/// <reference lib="esnext.disposable" />'
      : "",
});

// Paths in the root's manifest begin with `dist/`, which is the root of this package.
const { files: _, scripts: __, ...manifest } = readJson("package.json");
const text = JSON.stringify(manifest, null, 2).replaceAll("./dist/", "./");
writeFileSync(new URL("package.json", dist), `${text}\n`);
for (const file of ["README.md", "LICENSE"]) {
  copyFileSync(new URL(file, ROOT), new URL(file, dist));
}
writeFileSync(
  new URL("THIRD_PARTY_LICENSES", dist),
  notices(output.flatMap((chunk) => chunk.moduleIds ?? [])),
);
