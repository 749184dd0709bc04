/** Formats the results of `bench:apps` as Markdown. */
import { median } from "../report/figures.ts";
import { rateText } from "../events/report.ts";
import type { Result } from "./measure.ts";
import { type Group, GROUPS } from "./setups.ts";
import type { Figure } from "./work.ts";

/** The results of a workload in a group. */
export interface Table {
  readonly group: Group;
  readonly title: string;
  readonly figure: Figure;
  readonly results: readonly Result[];
}

/** The notes that a reader needs to compare the rows of a group. */
const REMARKS: Readonly<Partial<Record<Group, string>>> = {
  steady:
    `Empty jobs are added one by one, evenly spread over time, servers and queues. CPU time includes all idle and periodic
work. graphile-worker has twenty tasks. Three servers warm up once, for all their rows. "messages" are those between the
servers, without the heartbeats of their connections.`,
  application:
    `20 queues, 10 topics, 10 workflows and 5 classes. Each server has a worker for each queue and topic.
"4 features" are one of each kind. graphile-worker has twenty tasks, and nothing else. For a minute after their last job,
workers send heartbeats, and V8 shrinks the heap once.`,
  topics:
    `A client process sends messages of 130 bytes to one server. "in the database" counts all but that client; "devts" is a
server and its PostgreSQL. devts and Redis sync each message to disk before they acknowledge it. JetStream does so from
version 2.10 on: see its note. Each consumer acknowledges its messages, and gets them at least once. Only devts keeps
the order of each key across workers and retries.`,
  ceilings:
    `Each has one owner, so more servers do not raise its rate: use more keys, queues or topics. All of them share
the limit of their database, which the rows with 64 callers above show. Here, callers, servers and database also share the cores.`,
};

export function valueOf(
  figure: Figure,
  { cpu, latency, rates, statements }: Result,
): number {
  return { CPU: cpu, latency, rate: median(rates), statements }[figure];
}

/** Returns the figure of devts as a multiple of that of a setup. */
export function ratioOf({ figure, results }: Table, other: Result): number {
  const own = results.find(({ setup }) => setup === "devts");
  return own === undefined
    ? NaN
    : valueOf(figure, own) / valueOf(figure, other);
}

function cell(value: number, format: (value: number) => string): string {
  return Number.isFinite(value) && value > 0 ? format(value) : "";
}

/** Returns the rows of a table. */
export function rows(table: Table): string[] {
  return table.results.map((result) => {
    const { setup, rates, latency, cpu, databaseCpu, warmUp, note } = result;
    // Between paced calls, most of the CPU time is that of idle servers.
    const micros = (time: number): string =>
      table.figure === "CPU" || rates.some(Number.isFinite)
        ? time.toFixed(time < 10 ? 1 : 0)
        : "";
    const cells = [
      `${table.title}: ${table.figure}`,
      setup,
      cell(
        median(rates),
        (rate) =>
          `${rateText(rate)} (${rateText(Math.min(...rates))} to ${
            rateText(Math.max(...rates))
          })`,
      ),
      cell(latency, (time) => time.toFixed(2)),
      cell(cpu, micros),
      cell(databaseCpu, micros),
      setup === "devts"
        ? ""
        : cell(ratioOf(table, result), (ratio) => ratio.toFixed(2)),
      warmUp.toFixed(0),
      note,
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
      ...REMARKS[group] ? [`${REMARKS[group]}\n`] : [],
      "| workload | setup | per second (range) | latency, ms | CPU, µs | in the database | devts ÷ this | warm-up, s | note |",
      "| --- | --- | ---: | ---: | ---: | ---: | ---: | ---: | --- |",
      ...tables.flatMap(rows),
    ].join("\n")
  );
  const introduction =
    `\`deno task bench:apps\` writes this page. "devts ÷ this" compares the figure that a row names:
below 1, devts is ahead, except for a rate. "warm-up" is the time for which a setup ran the workload before it was
measured. Its processes may also have run earlier rows. [Setups and workloads](../README.md#applications) are described beside the code.`;
  return `${
    ["# Benchmark of applications", introduction, ...sections, conditions].join(
      "\n\n",
    )
  }\n`;
}
