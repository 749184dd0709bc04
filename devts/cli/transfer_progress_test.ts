import { assertEquals } from "@std/assert";
import { transferProgress } from "./transfer_progress.ts";

Deno.test("without a terminal, a long restore writes a line twice a minute", () => {
  const lines: string[] = [];
  let now = 0;
  const report = transferProgress("Restoring", {
    isTerminal: false,
    now: () => now,
    write: (line) => lines.push(line),
  });
  for (; now <= 70_000; now += 10_000) {
    report({
      phase: "copying",
      part: now / 100_000,
      keys: 2,
      bytes: now * 1_000,
    });
  }
  now += 30_000;
  report({ phase: "copying", part: 0, keys: 0, cleared: 0.5 });
  assertEquals(lines, [
    "Restoring, 2 keys, 30 MB: 30 %",
    "Restoring, 2 keys, 60 MB: 60 %",
    "Deleting the old data: 50 %",
  ]);
});
