/** Tries one seed after the other. It explains the first failure, or else says what it has tried. */
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { stripVTControlCharacters } from "node:util";
import { isUnderTestClock, propertiesOf } from "@devts/node/internal";
import { SIMULATION } from "../globals.ts";
import { replaceAmbient } from "./ambient.ts";
import { release } from "./database.ts";
import { SimulationError } from "./error.ts";
import { EventLoop, expectRealTimers } from "./event_loop.ts";
import { brief, type Line, textOf } from "./journal.ts";
import { pictureOf } from "./picture.ts";
import { fits, planOf } from "./plan.ts";
import { shrink } from "./shrink.ts";
import { linesOf, storyOf } from "./story.ts";
import { type Outcome, type Stage, tryPlan } from "./trial.ts";
import type { AnyOptions, AppReport } from "./types.ts";

/** Real time between two lines of progress, in ms. */
const PROGRESS = 10_000;
/** Number of lines in a message, and in a picture. */
const [STORY, PICTURE] = [9, 30];
/** Maximum number of names in the summary. */
const MAX_NAMES = 20;

// deno-lint-ignore no-console -- the default of the option `log`
const print = (line: string): void => console.log(line);

export async function search(options: AnyOptions): Promise<AppReport> {
  if (SIMULATION.isRunning || isUnderTestClock()) {
    throw new Error(
      "Cannot simulate beside a test clock or another simulation: run such tests one after the other, with a timeout that lets each end",
    );
  }
  if (options.picture) mkdirSync(dirname(options.picture), { recursive: true });
  SIMULATION.isRunning = true;
  try {
    await expectRealTimers();
    // This query also waits until a PGlite has started.
    await options.database?.query("select");
    using loop = new EventLoop();
    using _ambient = replaceAmbient(loop);
    return await trySeeds({ options, loop, show: progressOf(options) });
  } finally {
    SIMULATION.isRunning = false;
    if (options.database) await release(options.database);
  }
}

/** Returns a function that logs a line of progress, unless the last one is recent. */
function progressOf({ log = print }: AnyOptions): (text: string) => void {
  let shownAt = performance.now();
  return (text) => {
    if (performance.now() - shownAt < PROGRESS) return;
    shownAt = performance.now();
    log(`simulateApp: ${text}`);
  };
}

async function trySeeds(empty: Stage): Promise<AppReport> {
  const { options } = empty;
  const { timeLimit = Infinity, seed: first = 1, log = print } = options;
  const { seeds = timeLimit < Infinity ? Infinity : 100 } = options;
  const start = performance.now();
  const stage = await rehearse(empty);
  const faults: Record<string, number> = {};
  const [seen, met] = [new Set<string>(), new Set<string | undefined>()];
  const unfinished = new Set<string>();
  let count = 0;
  let last: Outcome;
  do {
    const seed = first + count++;
    last = await tryPlan(stage, seed, planOf(seed, stage.calm.counts, options));
    if (last.failure) throw await explain(stage, last);
    for (const { kind, moment } of last.fired) {
      faults[kind] = (faults[kind] ?? 0) + 1;
      // A wrong clock interrupts nothing.
      met.add(kind === "clock" ? "" : last.counts.get(moment ?? "")?.subject);
    }
    for (const name of last.seen) seen.add(name);
    for (const name of last.unfinished) unfinished.add(name);
    stage.show(`${count}${seeds < Infinity ? ` of ${seeds}` : ""} seeds pass`);
  } while (count < seeds && performance.now() - start < timeLimit);
  if (met.size === 0) {
    throw new Error(
      `Cannot pass the simulation: no fault has happened in ${count} seeds. Check the options \`faults\` and \`moments\``,
    );
  }
  const untested = [...seen].filter((name) => !met.has(name)).sort();
  const report = { seeds: count, faults, untested };
  draw(options, `Seed ${last.seed} passes`, last, [], "");
  log([summaryOf(report, first), ...caveatOf(unfinished)].join(" "));
  return report;
}

/** Runs the application without faults, to learn its moments. */
async function rehearse(empty: Stage): Promise<Stage & { calm: Outcome }> {
  const { options } = empty;
  let stage = empty;
  let calm = await tryPlan(stage, 0, []);
  // Now that it knows which fakes are asynchronous, their first calls get delays too.
  if (!calm.failure && calm.promising.size > 0) {
    calm = await tryPlan(stage = { ...empty, calm }, 0, []);
  }
  if (calm.failure) throw await explain(stage, calm);
  const moments = [...calm.counts.values()];
  const idle = options.faults?.find((kind) =>
    !moments.some((moment) => fits(kind, moment, options))
  );
  if (idle === undefined) return { ...empty, calm };
  throw new Error(
    `Cannot simulate the fault "${idle}": the application has no moment for it. ` +
      `It has these: ${
        namesOf([...new Set(moments.map((one) => one.subject))])
      }`,
  );
}

async function explain(stage: Stage, found: Outcome): Promise<Error> {
  const { seed } = found;
  const { hash } = await tryPlan(
    { ...stage, isHasty: true },
    seed,
    found.fired,
  );
  const { least, healthy } = await shrink(stage, found);
  // The run without faults has passed before. If it fails now, state leaks between runs.
  const hasLeak = seed > 0 && least.fired.length === 0 &&
    (await tryPlan(stage, 0, [])).failure !== null;
  const { failure, journal: { lines, dropped } } = least;
  const cause = failure?.error;
  const { message = brief(cause) } = propertiesOf(cause);
  const what = stripVTControlCharacters(String(message)).trim();
  const who = seed === 0 ? "The run without faults" : `Seed ${seed}`;
  const title = `${who} fails in ${failure?.where}: ${what}`;
  const usual = healthy?.journal.lines ?? [];
  const trace = lines.map(textOf);
  if (dropped > 0) trace.push(`${dropped} further lines were not recorded`);
  const text = [
    title,
    ...linesOf(storyOf(lines, usual, what, STORY)),
    ...caveatOf(new Set(least.unfinished)),
    hasLeak || hash !== found.hash
      ? "This run does not repeat: the application keeps state outside of setup() and env(), or has its own source of randomness."
      : `${
        seed === 0 ? "" : `Repeat it with { seed: ${seed}, seeds: 1 }. `
      }\`error.trace\` has all ${lines.length} lines.`,
  ].join("\n");
  draw(stage.options, title, least, usual, what);
  return new SimulationError(text, { seed, trace, cause });
}

function draw(
  { picture }: AnyOptions,
  title: string,
  { ids, journal }: Outcome,
  usual: readonly Line[],
  error: string,
): void {
  if (picture === undefined) return;
  const story = storyOf(journal.lines, usual, error, PICTURE);
  writeFileSync(picture, pictureOf(title, ids, story));
}

function summaryOf(
  { seeds, faults, untested }: AppReport,
  first: number,
): string {
  const counts = Object.entries(faults).sort(([, a], [, b]) => b - a)
    .map(([kind, count]) => `${count} ${kind}`);
  const rest = untested.length === 0
    ? "Each handler and call of env that ran has met a fault."
    : `No fault has met: ${namesOf(untested)}.`;
  return `simulateApp: the seeds ${first} to ${
    first + seeds - 1
  } pass, with these faults: ${counts.join(", ")}. ${rest}`;
}

/** Names the work that may run after the check, and so change its verdict. */
function caveatOf(unfinished: ReadonlySet<string>): string[] {
  return unfinished.size === 0 ? [] : [
    `Failed or unfinished at the check: ${namesOf([...unfinished])}. ` +
    "If a retry was still due, simulate with a shorter backoff. If a handler waits for real I/O or a real timer, use a fake.",
  ];
}

function namesOf(names: readonly string[]): string {
  const more = names.length - MAX_NAMES;
  return names.slice(0, MAX_NAMES).join(", ") +
    (more > 0 ? `, and ${more} more` : "");
}
