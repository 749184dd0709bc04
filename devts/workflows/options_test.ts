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

Deno.test("Bun with 512 MiB gives histories 24 MiB, and has spare heap up to half of its memory", async () => {
  const program = `
    const MIB = 2 ** 20;
    process.versions.bun = "1.5.0";
    process.constrainedMemory = () => 512 * MIB;
    const { hasSpareHeap, LIMITS } = await import("./options.ts");
    const spareAt = (rss) => (process.memoryUsage.rss = () => rss * MIB, hasSpareHeap());
    console.log(LIMITS.maxMemory / MIB, spareAt(250), spareAt(260));`;
  const { stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["eval", program],
    cwd: new URL(".", import.meta.url),
    stderr: "inherit",
  }).output();
  assertEquals(new TextDecoder().decode(stdout).trim(), "24 true false");
});
