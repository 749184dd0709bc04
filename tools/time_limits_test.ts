import { assert, assertEquals, assertMatch } from "@std/assert";
import { setTimeout as pause } from "node:timers/promises";

/** Each test prints the id of a process that would run for an hour. */
const HANGING = `
  import { spawn } from "node:child_process";
  const args = ["-c", "sleep 3600 & echo pid $!; wait"];
  const never = new Promise(() => {});
  async function started(output) {
    for await (const line of output) return console.log(new TextDecoder().decode(line));
  }
  Deno.test("spawn", async () => {
    await started(new Deno.Command("sh", { args, stdout: "piped" }).spawn().stdout);
    await never;
  });
  Deno.test({ name: "output", fn: () => new Deno.Command("sh", { args, stdout: "inherit" }).output() });
  Deno.test(async function node() {
    await started(spawn("sh", args).stdout);
    await never;
  });
  Deno.test("slow", { timeout: 600_000 }, () => new Promise((resolve) => setTimeout(resolve, 6_500)));
`;

/** Runs a test file with a limit of 6 s, and returns the report. */
async function reportOf(source: string): Promise<string> {
  const path = await Deno.makeTempFile({ suffix: "_test.js" });
  await Deno.writeTextFile(path, source);
  const preload = import.meta.resolve("./_time_limits.ts");
  const { stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["test", "-A", "--no-check", "--preload", preload, path],
    env: { NO_COLOR: "1", TEST_TIMEOUT: "6000" },
  }).output();
  await Deno.remove(path);
  return new TextDecoder().decode(stdout);
}

function isRunning(pid: string): boolean {
  const args = ["-o", "stat=", "-p", pid];
  const { stdout } = new Deno.Command("ps", { args }).outputSync();
  return /^\s*[^Z\s]/.test(new TextDecoder().decode(stdout));
}

Deno.test({
  name: "a test that hangs fails, and its processes end",
  ignore: Deno.build.os === "windows",
  async fn() {
    const report = await reportOf(HANGING);
    assertEquals(report.match(/timed out after/g)?.length, 3, report);
    assertMatch(report, /1 passed \| 3 failed/);
    assertMatch(report, /spawn => \S+_test\.js:8/);
    const pids = report.match(/(?<=^pid )\d+/gm) ?? [];
    assert(pids.length > 0, report);
    while (pids.some(isRunning)) await pause(20);
  },
});

Deno.test("a file that hangs outside of its tests fails", async () => {
  assertMatch(
    await reportOf("setInterval(() => {}, 1e3); await new Promise(() => {});"),
    /Code outside of a test did not finish/,
  );
});
