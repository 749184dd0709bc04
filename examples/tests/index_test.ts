import { assertEquals } from "@std/assert";

Deno.test("README.md links to every example", async () => {
  const folder = new URL("..", import.meta.url);
  const index = await Deno.readTextFile(new URL("README.md", folder));
  const missing = (await Array.fromAsync(Deno.readDir(folder)))
    .map(({ name }) => name)
    .filter((name) =>
      /\.(?:ts|py)$/.test(name) && !index.includes(`](${name})`)
    );
  assertEquals(missing, []);
});
