import { assertEquals } from "@std/assert";
import { VirtualClock } from "@devts/routing/testing";
import { Diagnostics } from "./diagnostics.ts";

/** Returns the diagnostics of a node, its clock and its warnings. */
function diagnosed() {
  const clock = new VirtualClock();
  const lines: string[] = [];
  const ignore = (): void => {};
  const log = {
    debug: ignore,
    info: ignore,
    error: ignore,
    warn: (line: string) => lines.push(line),
  };
  const diagnostics = new Diagnostics("a", log, clock);
  const refuse = (reason: string): void =>
    diagnostics.refused(`refused ${reason}`, { reason });
  return { clock, lines, diagnostics, refuse };
}

Deno.test("Diagnostics.refused() logs one line per second with the number of omitted ones", () => {
  const { clock, lines, diagnostics, refuse } = diagnosed();
  for (let i = 0; i < 20; i++) refuse(`${i}`);
  diagnostics.warnSometimes("something else");
  clock.tick(999);
  refuse("too early");
  clock.tick(1);
  refuse("later");
  assertEquals(lines, [
    'node "a": refused 0',
    'node "a": something else',
    'node "a": refused later (and 20 more like it)',
  ]);
});

Deno.test("Diagnostics.refused() logs one line per minute for the same reason", () => {
  const { clock, lines, refuse } = diagnosed();
  for (let second = 0; second <= 60; second++) {
    refuse("no secret");
    clock.tick(1_000);
  }
  refuse("another cluster");
  assertEquals(lines, [
    'node "a": refused no secret',
    'node "a": refused no secret (and 59 more like it)',
    'node "a": refused another cluster',
  ]);
});
