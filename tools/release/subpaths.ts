/** The files in `devts/exports/`, which make the entries of the other packages subpaths of `@devts/devts`. */
import { publishedMembers } from "../members.ts";

/**
 * Returns the text of each file by its subpath. It repeats the first paragraph of the module comment, as `deno doc` and JSR
 * do not follow `export *` for that.
 */
export async function subpaths(): Promise<Map<string, string>> {
  const texts = new Map<string, string>();
  for (const { name, folder, exports } of await publishedMembers()) {
    if (name === "@devts/devts") continue;
    for (const [entry, file] of exports) {
      const specifier = name + entry.slice(1);
      // Entries of @devts/node have no prefix: "@devts/devts/state".
      const path = specifier.replace(/^@devts\/(?:node\/)?/, "");
      if (entry.endsWith("/internal")) continue;
      // `mod.ts` and `devts/testing/mod.ts` export these, and more.
      if (path === "node" || path === "testing") continue;
      const source = await Deno.readTextFile(new URL(file, folder));
      const [summary] = /^\/\*\*\n(?: \* .*\n)+/m.exec(source) ?? [];
      if (!summary) throw new Error(`${specifier} has no module comment`);
      texts.set(
        path,
        `${summary} *\n * @module\n */\n// Written by \`deno task generate\`.\nexport * from "${specifier}";\n`,
      );
    }
  }
  return texts;
}
