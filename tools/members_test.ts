import { assertEquals, assertThrows } from "@std/assert";
import { propertiesOf } from "@devts/node/internal";
import { parseConfig, publishedMembers, ROOT, toMember } from "./members.ts";

Deno.test("publishedMembers() returns the packages, but no replacement of @std", async () => {
  const members = await publishedMembers();
  assertEquals(members.map(({ name }) => name), [
    "@devts/transport",
    "@devts/routing",
    "@devts/protocol",
    "@devts/plugins",
    "@devts/node",
    "@devts/devts",
  ]);
});

Deno.test("all published packages have the same version", async () => {
  const members = await publishedMembers();
  assertEquals(new Set(members.map(({ version }) => version)).size, 1);
});

Deno.test("the packages pin each other to exactly their version", async () => {
  const config = parseConfig(
    await Deno.readTextFile(new URL("deno.json", ROOT)),
  );
  for (const { name, version } of await publishedMembers()) {
    if (name === config.name) continue;
    assertEquals(propertiesOf(config.imports)[name], `jsr:${name}@${version}`);
  }
});

Deno.test("toMember() treats a single entry as the main one", () => {
  const config = { name: "@a/b", version: "1.0.0", exports: "./mod.ts" };
  assertEquals(toMember(ROOT, config).exports, new Map([[".", "./mod.ts"]]));
});

Deno.test("toMember() rejects a package without name, version or exports", () => {
  const config = { name: "@a/b", version: "1.0.0", exports: "./mod.ts" };
  for (const key of ["name", "version", "exports"]) {
    assertThrows(
      () => toMember(ROOT, { ...config, [key]: undefined }),
      SyntaxError,
    );
  }
});
