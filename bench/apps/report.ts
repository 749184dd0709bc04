/** Formats the results of `bench:apps` as Markdown and as a chart. */
import { OTHERS, OWN } from "../chart.ts";
import { median } from "../figures.ts";
import { rateText } from "../report.ts";
import { bars } from "../svg.ts";
import type { Result } from "./measure.ts";
import { type Group, GROUPS } from "./setups.ts";

/** The results of a workload in a group. */
export interface Table {
  readonly group: Group;
  readonly title: string;
  readonly results: readonly Result[];
}

/** Returns the figure by which setups are compared: the latency if there is one, or else the CPU time. */
function costOf({ latency, cpu }: Result): number {
  return Number.isNaN(latency) ? cpu : latency;
}

/** Returns the cost of devts as a multiple of that of a setup. */
function ratioOf({ results }: Table, other: Result): number {
  const own = results.find(({ setup }) => setup === "devts");
  return own === undefined ? NaN : costOf(own) / costOf(other);
}

function cell(value: number, format: (value: number) => string): string {
  return Number.isFinite(value) && value > 0 ? format(value) : "";
}

/** Returns the rows of a table. */
export function rows(table: Table): string[] {
  return table.results.map((result) => {
    const { setup, rates, drained, latency, cpu, databaseCpu } = result;
    const micros = (time: number): string =>
      Number.isNaN(latency) ? time.toFixed(time < 10 ? 1 : 0) : "";
    const cells = [
      table.title,
      setup,
      cell(
        median(rates),
        (rate) =>
          `${rateText(rate)} (${rateText(Math.min(...rates))} to ${
            rateText(Math.max(...rates))
          })`,
      ),
      cell(drained, rateText),
      cell(latency, (time) => time.toFixed(2)),
      cell(cpu, micros),
      cell(databaseCpu, micros),
      setup === "devts"
        ? ""
        : cell(ratioOf(table, result), (ratio) => ratio.toFixed(2)),
    ];
    return `| ${cells.join(" | ")} |`;
  });
}

/** Returns the page with all tables. */
export function page(tables: readonly Table[], conditions: string): string {
  const sections = [...Map.groupBy(tables, ({ group }) => group)].map((
    [group, tables],
  ) =>
    [
      `## ${GROUPS[group]}\n`,
      "| workload | setup | per second (range) | drained per second | latency, ms | CPU, µs | in the database | devts ÷ this |",
      "| --- | --- | ---: | ---: | ---: | ---: | ---: | ---: |",
      ...tables.flatMap(rows),
    ].join("\n")
  );
  const introduction =
    `\`deno task bench:apps\` writes this page. The last column compares latency where a row has
one, and else CPU time. [Setups and workloads](../README.md#applications) are described beside the code.`;
  return `${
    ["# Benchmark of applications", introduction, ...sections, conditions].join(
      "\n\n",
    )
  }\n`;
}

/** Draws the cost of devts as a multiple of that of the best alternative. */
export function chart(tables: readonly Table[]): string {
  const groups = [...Map.groupBy(tables, ({ group }) => group)].map((
    [group, tables],
  ) => ({
    title: GROUPS[group],
    bars: tables.map((table) => {
      const value = Math.max(
        ...table.results.filter(({ setup }) => setup !== "devts").map((other) =>
          ratioOf(table, other)
        ),
      );
      return {
        name: table.title,
        value,
        label: value.toFixed(2),
        colour: value < 1 ? OWN : OTHERS,
      };
    }).toSorted((a, b) => a.value - b.value),
  }));
  return bars(
    "CPU time or latency of devts ÷ that of the best alternative (below 1, devts is ahead)",
    groups,
    1,
  );
}
