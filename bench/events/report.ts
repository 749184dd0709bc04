/** Formats the results of the benchmark as Markdown. */
import type { Figures } from "../report/figures.ts";
import type { Result, Work } from "./measure.ts";
import type { Versions } from "../report/versions.ts";

/** The results of all workloads. */
export interface Report {
  /** Number of turns of each system. */
  readonly repetitions: number;
  /** One table for each workload. */
  readonly tables: readonly Table[];
  /** The machine and runtime. */
  readonly platform: Versions;
  /** The versions of each system, by its name. */
  readonly versions: ReadonlyMap<string, Versions>;
  /** Systems that could not be measured. */
  readonly missing: readonly Missing[];
}

/** A workload with the results of all systems. The first system is the reference. */
export interface Table {
  readonly work: Work;
  readonly results: readonly Result[];
}

/** A system that could not be measured, and the reason. */
export interface Missing {
  readonly name: string;
  readonly reason: string;
}

/** The data of one row. */
interface Row extends Result {
  /** The medians of the first system. */
  readonly reference: Figures;
}

/** A column: its title, and a function that returns a cell. */
type Column = readonly [title: string, cell: (row: Row) => string];

const RATIO: Column = [
  "× raw",
  ({ medians, reference }) => ratioText(medians.rate, reference.rate),
];
const LOWEST_TO_HIGHEST: Column = [
  "lowest to highest",
  ({ samples }) => {
    const rates = samples.map(({ rate = NaN }) => rate);
    return `${rateText(Math.min(...rates))} to ${rateText(Math.max(...rates))}`;
  },
];
const MEMORY: Column = [
  "MiB",
  ({ medians }) =>
    [
      medians.publisherMemory,
      medians.subscriberMemory,
      medians.brokerMemory,
    ].map(wholeText).join(" / "),
];
const CPU: Column = [
  "CPU µs",
  ({ medians }) =>
    [medians.publisherCpu, medians.subscriberCpu, medians.brokerCpu]
      .map(cpuText).join(" / "),
];

const COLUMNS: Readonly<Record<Work["type"], readonly Column[]>> = {
  broadcast: [
    ["messages/s", ({ medians }) => rateText(medians.rate)],
    LOWEST_TO_HIGHEST,
    RATIO,
    CPU,
    MEMORY,
  ],
  requests: [
    ["requests/s", ({ medians }) => rateText(medians.rate)],
    LOWEST_TO_HIGHEST,
    RATIO,
    [
      "p50 µs (× raw)",
      ({ medians, reference }) =>
        `${figureText(medians.p50)} (${ratioText(medians.p50, reference.p50)})`,
    ],
    [
      "p99 µs (× raw)",
      ({ medians, reference }) =>
        `${figureText(medians.p99)} (${ratioText(medians.p99, reference.p99)})`,
    ],
    CPU,
    MEMORY,
  ],
};

/** Formats a report as Markdown, with an image if there is one. */
export function markdown(report: Report, image?: string): string {
  const { repetitions, tables, platform, versions, missing } = report;
  const parts = [
    "# Benchmark",
    `Measured on ${versionsText(platform)}.`,
    ...image === undefined ? [] : [`![Bars of the tables below](${image})`],
    ...tables.flatMap(({ work, results }) => [
      `## ${work.name}`,
      tableText(work, results),
    ]),
    "## How to read it",
    notes(repetitions),
    "## Versions",
    listText([...versions].map(([name, own]) => [name, versionsText(own)])),
  ];
  if (missing.length > 0) {
    parts.push(
      "## Left out",
      listText(missing.map(({ name, reason }) => [name, reason])),
    );
  }
  return `${parts.join("\n\n")}\n`;
}

/** Formats a rate: `1.13 M`, `889 k`, `5.80 k`, `535`. */
export function rateText(rate: number | undefined): string {
  if (rate === undefined || !Number.isFinite(rate)) return "–";
  const digits = Number(rate.toPrecision(3));
  if (digits >= 1_000_000) return `${(digits / 1_000_000).toPrecision(3)} M`;
  if (digits >= 1_000) return `${(digits / 1_000).toPrecision(3)} k`;
  return figureText(digits);
}

/** Formats a ratio: `12`, `1.04`, `0.52`, `0.041`, `0.0015`. */
export function ratioText(
  value: number | undefined,
  reference: number | undefined,
): string {
  const ratio = (value ?? NaN) / (reference ?? NaN);
  if (!Number.isFinite(ratio)) return "–";
  if (ratio >= 10) return ratio.toFixed(0);
  return ratio >= 0.1 ? ratio.toFixed(2) : plain(ratio, 2);
}

function figureText(figure: number | undefined): string {
  if (figure === undefined || !Number.isFinite(figure)) return "–";
  return figure >= 100 ? figure.toFixed(0) : plain(figure, 3);
}

/** The clock behind this figure is too coarse for more digits. */
function cpuText(micros: number | undefined): string {
  if (micros === undefined) return "–";
  return micros >= 10 ? micros.toFixed(0) : plain(micros, 2);
}

function wholeText(figure: number | undefined): string {
  return figure === undefined ? "–" : figure.toFixed(0);
}

/** Formats a number with this many significant digits and without an exponent. */
function plain(value: number, digits: number): string {
  if (value === 0) return "0";
  const magnitude = Math.floor(Math.log10(value));
  return value.toFixed(Math.max(0, digits - 1 - magnitude));
}

function tableText(work: Work, results: readonly Result[]): string {
  const columns = COLUMNS[work.type];
  const reference = results[0]?.medians ?? {};
  const rows = results.map((result) => {
    const row = { ...result, reference };
    const cells = result.failure === undefined
      ? columns.map(([, cell]) => cell(row))
      : [cellText(result.failure), ...columns.slice(1).map(() => "")];
    return [cellText(result.peer), ...cells];
  });
  const titles = ["", ...columns.map(([title]) => title)];
  const rule = ["---", ...columns.map(() => "---:")];
  return [titles, rule, ...rows].map((cells) => `| ${cells.join(" | ")} |`)
    .join("\n");
}

/** Formats a text for a table cell, in one line. */
function cellText(text: string): string {
  return text.replaceAll(/\s+/g, " ").replaceAll("|", "\\|").slice(0, 300);
}

function versionsText(versions: Versions): string {
  return Object.entries(versions).map(([name, version]) => `${name} ${version}`)
    .join(", ");
}

function listText(entries: readonly (readonly [string, string])[]): string {
  return entries.map(([name, text]) => `- ${name}: ${text}`).join("\n");
}

function notes(repetitions: number): string {
  return `- Every figure is the median of ${repetitions} repetitions. In each repetition every
  system takes one turn, after a warm-up. \`lowest to highest\` is the range of these
  turns. The speed of a machine varies, so compare ratios, not digits.
- \`× raw\` is the ratio to raw Deno TCP in the same run. That program uses \`Deno.Conn\`
  with as little code around it as possible: the same codec for objects, reused batches
  of 64 KiB (1 MiB for messages of 64 KiB) that all subscribers share, and one large read
  buffer with views instead of copies. Its subscribers must not keep the bytes that they
  get, like handlers of devts with the option \`reuseBytes\`. All others may.
- Each node is a process, and all processes run on one machine. They use the loopback
  interface and share the processors, so a system that needs less CPU time has a higher
  rate. \`CPU µs\` is the CPU time per message, as the operating system counts it: of the
  publisher or client, of a subscriber or the server, and of the broker, if there is one.
  \`MiB\` is the resident memory of the same processes.
- \`messages/s\` is the rate at which each subscriber gets messages, from the first
  \`publish\` to the last arrival at the slowest subscriber. A run fails if a message is
  lost, duplicated, out of order or changed. Each message has a sequence number and a
  checksum. Objects are compared completely. Of the messages of bytes, one in 1,024 is
  compared byte by byte, and up to 64 of these are kept and compared again at the end.`;
}
