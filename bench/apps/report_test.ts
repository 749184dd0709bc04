import { assertEquals, assertStringIncludes } from "@std/assert";
import type { Result } from "./measure.ts";
import { chart } from "./chart.ts";
import { rows, type Table } from "./report.ts";
import type { Figure } from "./work.ts";

function tableOf(
  figure: Figure,
  ...results: readonly Partial<Result>[]
): Table {
  const none = {
    setup: "",
    rates: [NaN],
    statements: NaN,
    note: "",
    latency: NaN,
    cpu: NaN,
    databaseCpu: 0,
    warmUp: 12,
  };
  return {
    group: "one",
    title: "write",
    figure,
    results: results.map((result) => ({ ...none, ...result })),
  };
}

Deno.test("a row compares the figure that it names", () => {
  const own = { setup: "devts", cpu: 300 };
  const other = { setup: "Redis", cpu: 100, databaseCpu: 40 };
  assertEquals(
    rows(tableOf("CPU", own, other))[1],
    "| write: CPU | Redis |  |  | 100 | 40 | 3.00 | 12 |  |",
  );
  assertEquals(
    rows(
      tableOf("latency", { ...own, latency: 1 }, { ...other, latency: 2 }),
    )[1],
    "| write: latency | Redis |  | 2.00 |  |  | 0.50 | 12 |  |",
  );
});

Deno.test("the chart compares devts with the best alternative", () => {
  const table = tableOf(
    "CPU",
    { setup: "devts", cpu: 100 },
    { setup: "slow", cpu: 400 },
    { setup: "fast", cpu: 80 },
  );
  assertStringIncludes(chart([table]), ">1.25× behind fast<");
});

Deno.test("in the chart, a higher rate is ahead", () => {
  const table = tableOf(
    "rate",
    { setup: "devts", rates: [300] },
    { setup: "slow", rates: [100] },
    { setup: "fast", rates: [200] },
  );
  assertStringIncludes(chart([table]), ">1.50× ahead of fast<");
});

Deno.test("the chart leaves out rows without an alternative", () => {
  const table = tableOf("latency", { setup: "devts", latency: 1 });
  assertEquals(chart([table]).includes("write"), false);
});

Deno.test("the chart leads with all figures of the application", () => {
  const results = [
    { setup: "devts", cpu: 300, statements: 260 },
    { setup: "devts with 4 features", cpu: 100 },
    { setup: "other", cpu: 600 },
  ];
  const group = "application";
  const labels = chart([
    tableOf("CPU", ...results),
    { ...tableOf("CPU", ...results), group },
    { ...tableOf("statements", ...results.slice(0, 1)), group },
  ]).match(/(?<=>)\d[^<]*/g);
  assertEquals(labels, [
    "2.00× ahead of other",
    "3.00× behind devts with 4 features",
    "260",
    "2.00× ahead of other",
  ]);
});
