/** Jobs on servers that are killed, paused and started again. */
import { assertEquals } from "@std/assert";
import { newFolder } from "../harness/folder.ts";
import { writeFileSync } from "node:fs";
import { chaos, devtsIn } from "./chaos.ts";
import { readRuns } from "./chaos_log.ts";

Deno.test("no job is lost while servers are killed, paused and started again", async () => {
  await using stack = new AsyncDisposableStack();
  const folder = await newFolder(stack);
  const faults = [
    { at: 1_000, server: "a", pause: 0 },
    { at: 3_000, server: "b", pause: 8_000 },
  ];
  const start = devtsIn(folder);
  const runs = await chaos({ folder, jobs: 100, interval: 50, faults, start });
  assertEquals(runs.lost, 0);
});

Deno.test("the log says why jobs began again", async () => {
  await using stack = new AsyncDisposableStack();
  const folder = await newFolder(stack);
  const lines = [
    ...["a begin 0", "a end 0", "b begin 1", "c begin 2", "a killed"],
    ...["b killed", "b begin 0", "c begin 1", "b begin 2", "b end 0"],
    ...["c end 1", "b end 2", "c end 2"],
  ];
  const text = lines.map((line, time) => `${time} ${line}\n`).join("");
  writeFileSync(`${folder}/log`, text);
  assertEquals(readRuns(folder, 3).reasons, {
    "killed after the end": 1,
    killed: 1,
    "it lived": 1,
  });
});
