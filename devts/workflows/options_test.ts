import { assertEquals } from "@std/assert";

Deno.test("workflows never call getHeapStatistics() in Bun, where it walks the heap", async () => {
  const program = `
    const v8 = process.getBuiltinModule("node:v8");
    const statistics = v8.getHeapStatistics();
    let calls = 0;
    v8.getHeapStatistics = () => (calls++, statistics);
    if (Deno.args[0] === "bun") process.versions.bun = "1.5.0";
    const { hasSpareHeap } = await import("./options.ts");
    console.log(hasSpareHeap(), calls > 0);`;
  const outputIn = async (runtime: string): Promise<string> => {
    const { stdout } = await new Deno.Command(Deno.execPath(), {
      args: ["eval", program, runtime],
      cwd: new URL(".", import.meta.url),
      stderr: "inherit",
    }).output();
    return new TextDecoder().decode(stdout).trim();
  };
  assertEquals(await outputIn("deno"), "true true");
  assertEquals(await outputIn("bun"), "true false");
});
