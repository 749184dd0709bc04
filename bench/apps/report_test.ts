import { assertEquals, assertStringIncludes } from "@std/assert";
import type { Result } from "./measure.ts";
import { chart, rows, type Table } from "./report.ts";

function tableOf(...results: readonly Partial<Result>[]): Table {
  const none = {
    setup: "",
    rates: [NaN],
    drained: NaN,
    latency: NaN,
    cpu: NaN,
    databaseCpu: 0,
  };
  return {
    group: "one",
    title: "write",
    results: results.map((result) => ({ ...none, ...result })),
  };
}

Deno.test("a row compares latency if it has one, and else CPU time", () => {
  const own = { setup: "devts", cpu: 300 };
  const other = { setup: "Redis", cpu: 100, databaseCpu: 40 };
  assertEquals(
    rows(tableOf(own, other))[1],
    "| write | Redis |  |  |  | 100 | 40 | 3.00 |",
  );
  assertEquals(
    rows(tableOf({ ...own, latency: 1 }, { ...other, latency: 2 }))[1],
    "| write | Redis |  |  | 2.00 |  |  | 0.50 |",
  );
});

Deno.test("the chart compares devts with the best alternative", () => {
  const table = tableOf({ setup: "devts", cpu: 100 }, {
    setup: "slow",
    cpu: 400,
  }, { setup: "fast", cpu: 80 });
  assertStringIncludes(chart([table]), ">1.25<");
});
