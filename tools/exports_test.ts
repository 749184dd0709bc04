import { assertEquals } from "@std/assert";
import { publishedMembers, ROOT } from "./members.ts";

Deno.test("@devts/devts has each entry of the other packages as a subpath", async () => {
  const members = await publishedMembers();
  const entries = members.find(({ name }) => name === "@devts/devts")?.exports;
  for (const { name, exports } of members) {
    if (name === "@devts/devts") continue;
    for (const entry of exports.keys()) {
      const specifier = name + entry.slice(1);
      // Entries of @devts/node have no prefix: "@devts/devts/state".
      const path = specifier.replace(/^@devts\/(?:node\/)?/, "");
      if (entry.endsWith("/internal")) continue;
      // `mod.ts` and `devts/testing/mod.ts` export these, and more.
      if (path === "node" || path === "testing") continue;
      const file = `./devts/exports/${path}.ts`;
      assertEquals(entries?.get(`./${path}`), file);
      assertEquals(
        await Deno.readTextFile(new URL(file, ROOT)),
        `export * from "${specifier}";\n`,
      );
    }
  }
});

Deno.test("package.json has the name and version of deno.json", async () => {
  const [npm, jsr] = await Promise.all(
    ["package.json", "deno.json"].map(async (file) => {
      const { name, version } = JSON.parse(
        await Deno.readTextFile(new URL(file, ROOT)),
      );
      return { name, version };
    }),
  );
  assertEquals(npm, jsr);
});
