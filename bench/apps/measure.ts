/** Runs one workload of `bench:apps` on the setups of a group, in alternating turns. */
import { fitting, median } from "../figures.ts";
import { cpuOfTree } from "../processes.ts";
import type { Running } from "./setups.ts";
import type { Run, Turn, Work } from "./works.ts";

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
  /** Jobs of a backlog per second. */
  readonly drained: number;
  /** Time of one operation, in ms. */
  readonly latency: number;
  /** CPU time of servers and database for an operation, in µs. */
  readonly cpu: number;
  /** The share of the database in `cpu`, in µs. */
  readonly databaseCpu: number;
}

/** Returns the results of the setups, in their order. */
export async function measure(
  work: Work,
  setups: ReadonlyMap<string, Running>,
  { turns, seconds }: Plan,
): Promise<Result[]> {
  await using stack = new AsyncDisposableStack();
  const entrants = await Promise.all(
    [...setups].map(async ([setup, running]) => {
      const run = await work.prepare(running.servers, stack, setup);
      const done: Turn[] = [];
      return { setup, running, run, done, count: 0 };
    }),
  );
  const each = async (
    step: (entrant: typeof entrants[number]) => Promise<unknown>,
    order = entrants,
  ): Promise<void> => {
    if (work.isQuiet) await Promise.all(order.map(step));
    else for (const entrant of order) await step(entrant);
  };
  await each(async (entrant) =>
    entrant.count = await warmUp(work, entrant.run, seconds)
  );
  // CPU time also counts between a setup's turns, so that work which it defers is included.
  const before = entrants.map(({ running }) => cpuTimes(running));
  for (let turn = 0; turn < turns; turn++) {
    await each(
      async ({ run, count, done }) => done.push(await run(count)),
      turn % 2 ? entrants.toReversed() : entrants,
    );
  }
  return entrants.map(({ setup, running, done, count }, i) => {
    const [servers = NaN, databases = NaN] = cpuTimes(running)
      .map((time, at) =>
        1_000 * (time - (before[i]?.[at] ?? NaN)) / (count * turns)
      );
    return {
      setup,
      rates: done.map(({ time = NaN }) => 1_000 * count / time),
      drained: median(done.map(({ drain = NaN }) => 1_000 * count / drain)),
      latency: median(done.map(({ latency = NaN }) => latency)),
      cpu: servers + databases,
      databaseCpu: databases,
    };
  });
}

/** Runs a workload until its code is optimized. Returns the number of operations for a turn. */
async function warmUp(work: Work, run: Run, seconds: number): Promise<number> {
  // Short turns are for trying things out.
  const count = Math.ceil(work.warmUp * Math.min(1, seconds) / 4);
  await run(3 * count);
  const { time = NaN } = await run(count);
  return fitting(work.pace ?? 1_000 * count / time, 1_000 * seconds);
}

/** Returns the CPU times of the servers and of the databases, in ms. */
function cpuTimes({ servers, databases }: Running): number[] {
  return [servers.map(({ pid }) => pid), databases]
    .map((pids) => pids.reduce((sum, pid) => sum + cpuOfTree(pid), 0));
}
