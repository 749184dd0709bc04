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

/** Two tests fail and leave a process behind. The test after each checks that its exit has been seen. */
const FAILING = `
  import { spawn } from "node:child_process";
  const seen = new Set();
  Deno.test("deno", () => {
    new Deno.Command("sleep", { args: ["3600"] }).spawn().status.then(() => seen.add("deno"));
    throw new Error("fails");
  });
  Deno.test("after deno", () => { if (!seen.has("deno")) throw new Error("still running"); });
  Deno.test("node", () => {
    spawn("sleep", ["3600"]).on("close", () => seen.add("node"));
    throw new Error("fails");
  });
  Deno.test("after node", () => { if (!seen.has("node")) throw new Error("still running"); });
`;

/** Runs a test file with a time limit in ms, or 0 for none, and returns the report. */
async function reportOf(source: string, limit = 6_000): Promise<string> {
  const path = await Deno.makeTempFile({ suffix: "_test.js" });
  await Deno.writeTextFile(path, source);
  const preload = import.meta.resolve("./_time_limits.ts");
  const { stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["test", "-A", "--no-check", "--preload", preload, path],
    env: { NO_COLOR: "1", TEST_TIMEOUT: String(limit) },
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

Deno.test({
  name:
    "the processes of a failed test have exited before the next test starts",
  ignore: Deno.build.os === "windows",
  async fn() {
    const report = await reportOf(FAILING, 0);
    assertMatch(report, /2 passed \| 2 failed/);
  },
});

Deno.test("a file that hangs outside of its tests fails", async () => {
  assertMatch(
    await reportOf("setInterval(() => {}, 1e3); await new Promise(() => {});"),
    /Code outside of a test did not finish/,
  );
});
