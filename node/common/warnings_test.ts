import { assertEquals } from "@std/assert";
import { warnEvery, warnOnce } from "./warnings.ts";

class FakeScope {
  time = 0;
  readonly lines: string[] = [];
  readonly clock = { now: (): number => this.time };
  readonly logger = {
    warn: (line: string): void => void this.lines.push(line),
  };
}

Deno.test("warnOnce() logs each key once in each scope", () => {
  for (const scope of [new FakeScope(), new FakeScope()]) {
    for (const key of "abab") warnOnce(scope, key, key);
    assertEquals(scope.lines, ["a", "b"]);
  }
});

Deno.test("warnEvery() logs a key again after its interval", () => {
  const scope = new FakeScope();
  for (; scope.time < 25; scope.time++) {
    warnEvery(scope, 10, "a", `${scope.time}`);
  }
  assertEquals(scope.lines, ["0", "10", "20"]);
});

Deno.test("countless keys neither flood the log nor silence a lasting problem", () => {
  const scope = new FakeScope();
  for (let n = 0; n < 5_000; n++) warnOnce(scope, `${n}`, "habit");
  warnEvery(scope, 10, "outage", "outage");
  assertEquals([scope.lines.length, scope.lines.at(-1)], [1_002, "outage"]);
});
