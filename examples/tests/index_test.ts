import { assertEquals } from "@std/assert";
import { EXAMPLES } from "./_examples.ts";

Deno.test("README.md links to every example", async () => {
  const file = new URL("../README.md", import.meta.url);
  const index = await Deno.readTextFile(file);
  assertEquals(EXAMPLES.filter((path) => !index.includes(`](${path})`)), []);
});

Deno.test("each example names the packages that it imports in its first lines", async () => {
  const missing: string[] = [];
  for (const name of EXAMPLES) {
    if (!name.endsWith(".ts")) continue;
    const file = new URL(`../${name}`, import.meta.url);
    const [head = ""] = (await Deno.readTextFile(file)).split(" * @module");
    for (const one of await packagesOf(file)) {
      if (!head.includes(one)) missing.push(`${name}: ${one}`);
    }
  }
  assertEquals(missing, []);
});

/** Returns the names of the packages that a program and its own files import, except devts. */
async function packagesOf(file: URL): Promise<Set<string>> {
  const found = new Set<string>();
  const imports = (await Deno.readTextFile(file))
    .matchAll(/^(?:import|export|\})[^;"]*?from "([^"]+)"/gm);
  for (const [, path = ""] of imports) {
    if (path.startsWith(".")) {
      for (const one of await packagesOf(new URL(path, file))) found.add(one);
    } else if (!/^(?:node:|@devts\/|\/)/.test(path)) {
      found.add(/^(?:@[^/]+\/)?[^/]+/.exec(path)?.[0] ?? path);
    }
  }
  return found;
}
