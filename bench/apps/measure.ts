/** Runs one workload of `bench:apps` on the setups of a group, in alternating turns. */
import { median } from "../report/figures.ts";
import { cpuOfTree } from "../harness/processes.ts";
import { pause } from "../harness/serve.ts";
import type { Running } from "./setups.ts";
import { WarmUp } from "./warm_up.ts";
import type { Turn, Work } from "./work.ts";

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
  const least = Math.ceil((work.minTurns ?? 0) * Math.min(1, plan.seconds));
  const turns = Math.min(
    Math.max(plan.turns, least),
    work.maxTurns ?? Infinity,
  );
  await using stack = new AsyncDisposableStack();
  const entrants = await Promise.all(
    [...setups].map(async ([setup, running]) => {
      const run = await work.prepare(running, stack, setup);
      const done: Turn[] = [];
      const warmUp = new WarmUp(work, run, plan.seconds);
      return { setup, running, run, done, warmUp };
    }),
  );
  const each = async (
    step: (entrant: typeof entrants[number]) => Promise<unknown>,
    order = entrants,
    isTogether = work.isQuiet,
  ): Promise<void> => {
    if (isTogether) await Promise.all(order.map(step));
    else for (const entrant of order) await step(entrant);
  };
  if (work.settles) await pause(SETTLE * Math.min(1, plan.seconds));
  // The warm-up has turns too, as a process that has waited for all others is cold again.
  while (entrants.some(({ warmUp }) => !warmUp.isDone)) {
    await each(
      ({ warmUp }) => warmUp.next(),
      entrants,
      work.isQuiet === true && !work.isSteady,
    );
  }
  // CPU time also counts between a setup's turns, so that work which it defers is included.
  const before = entrants.map(({ running }) => cpuTimes(running));
  for (let turn = 0; turn < turns; turn++) {
    await each(
      async ({ running, run, warmUp: { count }, done }) => {
        const start = cpuTimes(running);
        const result = await run(count);
        done.push({ cpu: cpuSince(start, running), ...result });
      },
      turn % 2 ? entrants.toReversed() : entrants,
    );
  }
  return entrants.map(({ setup, running, done, warmUp }, i) => {
    const { count } = warmUp;
    // A single caller defers little, and the idle time between its turns would weigh too much.
    const times =
      work.figure === "latency" || work.isSteady || running.servers.length === 0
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
      warmUp: warmUp.time / 1_000,
      note: done.at(-1)?.note ?? running.note ?? running.postgres?.note ?? "",
    };
  });
}

/** Returns the CPU times since an earlier result of {@linkcode cpuTimes}. */
export function cpuSince(start: readonly number[], running: Running): number[] {
  return cpuTimes(running).map((time, at) => time - (start[at] ?? NaN));
}

/** Returns the CPU times of the servers and of the databases, in ms. */
export function cpuTimes({ servers, databases }: Running): number[] {
  return [servers.map(({ pid }) => pid), databases]
    .map((pids) => pids.reduce((sum, pid) => sum + cpuOfTree(pid), 0));
}
