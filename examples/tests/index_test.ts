import { assertEquals } from "@std/assert";
import { EXAMPLES } from "./_examples.ts";

Deno.test("README.md links to every example", async () => {
  const file = new URL("../README.md", import.meta.url);
  const index = await Deno.readTextFile(file);
  assertEquals(EXAMPLES.filter((path) => !index.includes(`](${path})`)), []);
});
