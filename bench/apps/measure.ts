/** Runs one workload of `bench:apps` on the setups of a group, in alternating turns. */
import { fitting, median } from "../figures.ts";
import { cpuOfTree } from "../processes.ts";
import { pause } from "../serve.ts";
import type { Running } from "./setups.ts";
import type { Run, Turn, Work } from "./work.ts";

/** Time after which a warm-up ends early, in ms. */
const WARM_UP = 12_000;
/** Number of parts of a warm-up. */
const PARTS = 12;
/** Time in which a new cluster settles, in ms. */
const SETTLE = 30_000;

export interface Plan {
  readonly turns: number;
  /** Duration of a turn. */
  readonly seconds: number;
}

/** The figures of a setup. Those that its workload lacks are `NaN`. */
export interface Result {
  readonly setup: string;
  /** Operations per second in each turn. */
  readonly rates: readonly number[];
  /** Statements that the database gets for an operation. */
  readonly statements: number;
  /** Time of one operation, in ms. */
  readonly latency: number;
  /** CPU time of servers and database for an operation, in µs. */
  readonly cpu: number;
  /** The share of the database in `cpu`, in µs. */
  readonly databaseCpu: number;
  /** Duration of the warm-up, in s. */
  readonly warmUp: number;
  /** Remark beside the figures, such as the added round-trip time. */
  readonly note: string;
}

/** Returns the results of the setups, in their order. */
export async function measure(
  work: Work,
  setups: ReadonlyMap<string, Running>,
  plan: Plan,
): Promise<Result[]> {
  const turns = Math.min(plan.turns, work.maxTurns ?? Infinity);
  await using stack = new AsyncDisposableStack();
  const entrants = await Promise.all(
    [...setups].map(async ([setup, running]) => {
      const run = await work.prepare(running, stack, setup);
      const done: Turn[] = [];
      return { setup, running, run, done, count: 0, warmUp: 0 };
    }),
  );
  const each = async (
    step: (entrant: typeof entrants[number]) => Promise<unknown>,
    order = entrants,
  ): Promise<void> => {
    if (work.isQuiet) await Promise.all(order.map(step));
    else for (const entrant of order) await step(entrant);
  };
  if (work.settles) await pause(SETTLE * Math.min(1, plan.seconds));
  await each(async (entrant) => {
    const begin = performance.now();
    entrant.count = await warmUp(work, entrant.run, plan.seconds);
    entrant.warmUp = (performance.now() - begin) / 1_000;
  });
  // CPU time also counts between a setup's turns, so that work which it defers is included.
  const before = entrants.map(({ running }) => cpuTimes(running));
  for (let turn = 0; turn < turns; turn++) {
    await each(
      async ({ running, run, count, done }) => {
        const start = cpuTimes(running);
        const result = await run(count);
        done.push({ cpu: cpuSince(start, running), ...result });
      },
      turn % 2 ? entrants.toReversed() : entrants,
    );
  }
  return entrants.map(({ setup, running, done, count, warmUp }, i) => {
    // A single caller defers little, and the idle time between its turns would weigh too much.
    const times = work.figure === "latency" || running.servers.length === 0
      ? [0, 1].map((at) =>
        done.reduce((sum, { cpu }) => sum + (cpu?.[at] ?? NaN), 0)
      )
      : cpuSince(before[i] ?? [], running);
    const [servers = NaN, databases = NaN] = times
      .map((time) => 1_000 * time / (count * turns));
    return {
      setup,
      rates: done.map(({ time = NaN }) => 1_000 * count / time),
      statements: median(done.map(({ statements = NaN }) => statements)),
      latency: median(done.map(({ latency = NaN }) => latency)),
      cpu: servers + databases,
      databaseCpu: databases,
      warmUp,
      note: done.at(-1)?.note ?? running.note ?? running.postgres?.note ?? "",
    };
  });
}

/** Runs a workload until its code is optimized. Returns the number of operations for a turn. */
async function warmUp(work: Work, run: Run, seconds: number): Promise<number> {
  // Short turns are for trying things out.
  const scale = Math.min(1, seconds);
  const parts = work.size
    ? work.warmUp * scale / work.size
    : Math.min(PARTS, work.warmUp);
  const count = work.size ?? Math.ceil(work.warmUp * scale / parts);
  const end = performance.now() + (work.warmUpTime ?? WARM_UP) * scale;
  let rate = NaN;
  for (let part = 0; part < parts && performance.now() < end; part++) {
    rate = 1_000 * count / ((await run(count)).time ?? NaN);
  }
  return work.size ?? fitting(work.pace ?? rate, 1_000 * seconds);
}

function cpuSince(start: readonly number[], running: Running): number[] {
  return cpuTimes(running).map((time, at) => time - (start[at] ?? NaN));
}

/** Returns the CPU times of the servers and of the databases, in ms. */
export function cpuTimes({ servers, databases }: Running): number[] {
  return [servers.map(({ pid }) => pid), databases]
    .map((pids) => pids.reduce((sum, pid) => sum + cpuOfTree(pid), 0));
}
