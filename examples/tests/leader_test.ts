import { assertEquals } from "@std/assert";
import { type Process, start } from "./_process.ts";

Deno.test("leader.ts writes each bill once, also if a leader is stopped or killed", async () => {
  const files = await Deno.makeTempDir();
  try {
    const run = (id: string, ...entry: string[]): Process =>
      start("stores/leader.ts", [...entry, "--id", id, "--files", files]);
    await using a = run("a");
    const [, port = ""] = await a.line(/cluster port (\d+)/);
    await using b = run("b", port);
    await using c = run("c", port);
    const all = [a, b, c];
    /** Waits until one of these processes has written another bill. */
    const leaderOf = (processes: readonly Process[]): Promise<Process> =>
      Promise.any(processes.map(async (process) => {
        await process.line(/wrote bill/, { since: process.lines.length });
        return process;
      }));
    const first = await leaderOf(all);
    first.kill("SIGSTOP");
    const second = await leaderOf(all.filter((one) => one !== first));
    first.kill("SIGCONT");
    await first.line(/leads no more/);
    second.kill("SIGKILL");
    await second.status;
    await leaderOf(all.filter((one) => one !== second));
    const bills = all.flatMap(({ lines }) =>
      lines.flatMap((line) => /wrote bill (\d+)$/.exec(line)?.[1] ?? [])
    );
    assertEquals(new Set(bills).size, bills.length);
  } finally {
    await Deno.remove(files, { recursive: true });
  }
});
