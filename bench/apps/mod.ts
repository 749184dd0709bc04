// deno-lint-ignore-file no-console -- prints its results

/**
 * `deno task bench:apps [TEXT]` compares a chat, jobs, rate limits, sessions and documents with packages for
 * Redis, and prints Markdown. With a text, it measures only the workloads whose name contains it.
 * Without one, it also writes `bench/results/apps.md`. `--built` uses the last build of this project.
 *
 * @module
 */
import { ROOT } from "../../tools/members.ts";
import { fitting, median } from "../figures.ts";
import { rateText, ratioText } from "../report.ts";
import { platform, type Versions } from "../versions.ts";
import { install, versions } from "./systems.ts";
import { start, type Turn, type Work, WORKS } from "./works.ts";

const REPETITIONS = 5;
/** Duration of a turn of the slower system, in ms. */
const DURATION = 2_000;

/** The turns of each system. */
type Results = ReadonlyMap<string, readonly Turn[]>;

async function measure(work: Work): Promise<Results> {
  await using stack = new AsyncDisposableStack();
  const systems = await start(work, stack);
  const turns = new Map<string, Turn[]>();
  const rates: number[] = [];
  for (const { run } of systems) {
    await run(work.warmUp);
    rates.push((await run(work.warmUp / 4)).rate);
  }
  const count = fitting(Math.min(...rates), DURATION);
  for (let turn = 0; turn < REPETITIONS; turn++) {
    for (const { name, run } of turn % 2 ? systems.toReversed() : systems) {
      const result = await run(count);
      turns.set(name, [...turns.get(name) ?? [], result]);
      console.error(`${work.name}: ${name} ${rateText(result.rate)}/s`);
    }
  }
  return turns;
}

function tableOf({ unit }: Work, results: Results): string {
  const figure = (turns: readonly Turn[], name: keyof Turn): number =>
    median(turns.map((turn) => turn[name]));
  const [devts = []] = results.values();
  const rows = [...results].map(([name, turns]) => {
    const rates = turns.map(({ rate }) => rate);
    const cells = [
      rateText(figure(turns, "rate")),
      `${rateText(Math.min(...rates))} to ${rateText(Math.max(...rates))}`,
      ratioText(figure(turns, "rate"), figure(devts, "rate")),
      figure(turns, "cpu").toFixed(0),
      figure(turns, "memory").toFixed(0),
    ];
    return `| ${[name, ...cells].join(" | ")} |`;
  });
  return [
    `| | ${unit}/s | lowest to highest | × devts | CPU µs | MiB |`,
    "| --- | ---: | ---: | ---: | ---: | ---: |",
    ...rows,
  ].join("\n");
}

const NOTES =
  `- Three web servers, each a process of Node.js, use devts or the other package. Redis
  is a fourth process. devts stores everything on all three servers. All processes run on one
  machine, and share its processors and its disk.
- **Without sync**, devts uses \`memoryStorage()\`, and Redis neither snapshots nor a log. **With
  sync**, the data is on the disk before an answer: \`sqlite()\` on two of three servers, and Redis
  with \`appendfsync always\`.
- \`CPU µs\` is the CPU time of all servers for each operation, with Redis and without the clients.
  \`MiB\` is their memory.
- Every figure is the median of ${REPETITIONS} turns. The systems take turns, after a warm-up.
- **A change** can cost devts more than Redis: it travels to the server that
  owns its key, and to the copies on two others. Redis has one copy, and all servers stop with it. A request
  that changes a session reads it first. That takes up to eight messages between servers, and two commands
  of Redis.
- A server has 64 calls open at the same time. One server adds the jobs, and all three do up to 10
  at a time. 64 users send their requests to the servers in turn. The visitors of each room use WebSockets
  to all three servers, and say one line of 80 characters after the other.
- A run fails if a visitor misses a line, a session a request, or a text a keystroke.`;

function pageOf(sections: readonly string[], all: Versions): string {
  const text = Object.entries(all).map((entry) => entry.join(" ")).join(", ");
  return `${
    [
      "# Benchmark of a chat, jobs, limits, sessions and documents",
      ...sections,
      "## How to read it",
      NOTES,
      `Measured on ${text}.`,
    ].join("\n\n")
  }\n`;
}

/** Runs the command line, and returns the exit code. */
async function main(args: readonly string[]): Promise<number> {
  const text = args.filter((arg) => arg !== "--built").join(" ");
  const titleOf = ({ name, isDurable }: Work): string =>
    `${name}, ${isDurable ? "with" : "without"} sync`;
  const works = WORKS.filter((work) => titleOf(work).includes(text));
  if (works.length === 0) {
    const names = WORKS.map((work) => `  ${titleOf(work)}`).join("\n");
    console.error(`Cannot measure "${text}": the workloads are\n${names}`);
    return 2;
  }
  if (!args.includes("--built")) await install();
  const sections: string[] = [];
  let failed = 0;
  for (const work of works) {
    const table = await measure(work).then(
      (results) => tableOf(work, results),
      (error) => {
        failed++;
        return `Failed: ${error}`;
      },
    );
    sections.push(`## ${titleOf(work)}\n\n${table}`);
  }
  const page = pageOf(sections, { ...await platform(), ...await versions() });
  console.log(page);
  if (text === "" && failed === 0) {
    const file = new URL("bench/results/apps.md", ROOT);
    await Deno.writeTextFile(file, page);
    const args = ["fmt", "--quiet", file.pathname];
    await new Deno.Command(Deno.execPath(), { args }).output();
  }
  return failed === 0 ? 0 : 1;
}

if (import.meta.main) Deno.exitCode = await main(Deno.args);
