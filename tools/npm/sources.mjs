/** Finds the modules that the sources import, for the bundler. */
import { existsSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

/** The root of the checkout. */
export const ROOT = new URL("../../", import.meta.url);

/** Returns the path of a file of the checkout. */
export const fileAt = (path) => fileURLToPath(new URL(path, ROOT));
export const read = (path) => readFileSync(fileAt(path), "utf8");
export const readJson = (path) => JSON.parse(read(path));

/** Files by the specifier under which the sources import them. */
const modules = new Map();
for (const folder of ["", ...readJson("deno.json").workspace]) {
  const { name, exports = {} } = readJson(
    `${folder}/deno.json`.replace(/^\//, ""),
  );
  const entries = typeof exports === "string" ? { ".": exports } : exports;
  for (const [entry, path] of Object.entries(entries)) {
    modules.set(name + entry.slice(1), fileAt(`./${folder}/${path}`));
  }
}

/** Resolves packages of the workspace, and npm packages that are installed beside this file. */
export const resolver = {
  name: "resolver",
  resolveId(specifier, importer = "") {
    // A program must have one copy of Yjs: its own. `pg` is optional.
    if (/^(?:yjs|y-protocols|pg|@bull-board)\b/.test(specifier)) return null;
    const isPackage = /^(?:npm:)?[@\w]/.test(specifier) &&
      !specifier.startsWith("node:");
    if (!isPackage || importer.includes("node_modules")) return null;
    const name = specifier.replace(/^npm:((?:@[^/]+\/)?[^/@]+)@[^/]+/, "$1");
    return modules.get(name) ||
      (importer.endsWith(".d.ts") && typesOf(name)) ||
      this.resolve(name, fileURLToPath(import.meta.url));
  },
};

/** Returns the file with the types of a package, so that they are bundled. */
function typesOf(name) {
  const folder = `tools/npm/node_modules/${name}`;
  if (!existsSync(fileAt(`${folder}/package.json`))) return null;
  const { types } = readJson(`${folder}/package.json`);
  return types ? fileAt(`${folder}/${types}`) : null;
}
