/** Runs the seeded tests of one file in a process, until its time is over or one of them fails. */
import {
  FIRST_TEST,
  SEEDED,
  type Trial,
  trialOf,
  UNTIL,
} from "./search_protocol.ts";
import { TEST_CONFIG } from "../members.ts";

const FLAGS = [
  `--config=${TEST_CONFIG}`,
  `--preload=${import.meta.resolve("./_time_limits.ts")}`,
  `--preload=${import.meta.resolve("./_virtual_time.ts")}`,
  "--sanitize-ops",
  "--sanitize-resources",
  "--no-check",
  "--fail-fast",
  `--filter=${SEEDED}`,
];

/** The processes that run now. Each leads a group, as a test may start others. */
const running = new Set<number>();

/** What a process is asked for. */
export interface Plan {
  readonly file: string;
  readonly firstTest: number;
  readonly from: number;
  /** Time from which each remaining test gets only one seed, in ms since 1970. */
  readonly until: number;
  /** Time after which a seed counts as hanging, in seconds. */
  readonly timeout: number;
}

/** The end of a process. */
export interface Outcome {
  /** Number of seeds that have passed. */
  readonly passed: number;
  /** The last trial; `null` if no test has started. */
  readonly last: Trial | null;
  /** The output since that trial began; `null` if all have passed. */
  readonly error: string | null;
}

/** Runs a process to its end. */
export async function runSeeds(
  { file, firstTest, from, until, timeout }: Plan,
): Promise<Outcome> {
  const child = new Deno.Command(Deno.execPath(), {
    args: ["test", "-A", ...FLAGS, file],
    env: {
      NO_COLOR: "1",
      DEPTH: "search",
      // Some scenarios grow with `SEEDS`. They must have the size of the command that repeats a seed.
      SEEDS: "1",
      FROM: String(from),
      [FIRST_TEST]: String(firstTest),
      [UNTIL]: String(Math.ceil(until)),
    },
    detached: true,
    stdin: "null",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  running.add(child.pid);
  let output: string[] = [];
  let last: Trial | null = null;
  let seeds = 0;
  // This timer is outside of the process, so it also ends a loop that never yields.
  const watch = (): ReturnType<typeof setTimeout> =>
    setTimeout(() => {
      output.push(`It hangs: there is no result after ${timeout} s.`);
      kill(child.pid);
    }, 1_000 * timeout);
  let timer = watch();
  const stderr = child.stderr.text();
  for await (const line of linesOf(child.stdout)) {
    const trial = trialOf(line);
    if (trial === null) {
      output.push(line);
      continue;
    }
    last = trial;
    output = [];
    if (trial.seed !== null) seeds++;
    clearTimeout(timer);
    timer = watch();
  }
  const { success, signal } = await child.status;
  output.push(await stderr, signal ? `The process got ${signal}.` : "");
  clearTimeout(timer);
  running.delete(child.pid);
  if (success) return { passed: seeds, last, error: null };
  // Only the search prints a summary.
  const error = output.filter((line) =>
    !/^(?:$|FAILED \||-+ .*output)/.test(line)
  ).join("\n");
  return { passed: last?.seed ? seeds - 1 : seeds, last, error };
}

/** Kills all processes. The signals of a terminal do not reach their groups. */
export function killAll(): void {
  running.forEach(kill);
}

function kill(pid: number): void {
  try {
    Deno.kill(-pid, "SIGKILL");
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
  }
}

async function* linesOf(
  stream: ReadableStream<Uint8Array<ArrayBuffer>>,
): AsyncIterable<string> {
  let rest = "";
  for await (const text of stream.pipeThrough(new TextDecoderStream())) {
    const lines = (rest + text).split("\n");
    rest = lines.pop() ?? "";
    yield* lines;
  }
  yield rest;
}
