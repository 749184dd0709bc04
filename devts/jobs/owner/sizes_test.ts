import { assert } from "@std/assert";

Deno.test("the sizes of a queue follow a small heap", async () => {
  const module = JSON.stringify(new URL("./sizes.ts", import.meta.url));
  const { stdout } = await new Deno.Command(Deno.execPath(), {
    args: [
      "eval",
      "--v8-flags=--max-old-space-size=256",
      `import { SIZES } from ${module}; console.log(JSON.stringify(SIZES))`,
    ],
  }).output();
  const sizes = JSON.parse(new TextDecoder().decode(stdout));
  const MIB = 2 ** 20;
  assert(sizes.longWeight < 40 * MIB && sizes.maxWeight < 128 * MIB);
  assert(sizes.shortWeight < sizes.longWeight);
});
