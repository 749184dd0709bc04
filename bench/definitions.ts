// deno-lint-ignore-file no-console -- prints its results

/**
 * Compares definitions with the features of `node.use`: the CPU time of an empty job on one node in memory, where the
 * difference is largest. The two forms take turns, and the figures are medians.
 */
import { createNode } from "@devts/devts";
import { define, mount } from "@devts/devts/define";
import { type Jobs, jobs } from "@devts/devts/jobs";
import { memoryStorage } from "@devts/devts/storage";
import process from "node:process";

const JOBS = 5_000;
const WARM_UP = 4;
const TURNS = 30;

function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[values.length >> 1] ?? NaN;
}

/** Prints the median of each form, and that of their ratios. */
async function compare(
  title: string,
  measure: (isDefined: boolean) => Promise<number> | number,
): Promise<void> {
  const pairs: [number, number][] = [];
  for (let turn = -WARM_UP; turn < TURNS; turn++) {
    const isFirst = turn % 2 === 0;
    const [a, b] = [await measure(isFirst), await measure(!isFirst)];
    if (turn >= 0) pairs.push(isFirst ? [a, b] : [b, a]);
  }
  const of = (figure: (pair: [number, number]) => number): string =>
    median(pairs.map(figure)).toFixed(2);
  console.log(
    `${title}: defined ${of(([a]) => a)}, node.use ${of(([, b]) => b)}, ratio ${
      of(([a, b]) => a / b)
    }`,
  );
}

/** Returns the CPU time of some work, in µs. */
async function cpuOf(work: () => unknown): Promise<number> {
  const before = process.cpuUsage();
  await work();
  const { user, system } = process.cpuUsage(before);
  return user + system;
}

/** Returns the CPU time of a job that `add` adds, in µs. */
async function jobCost(
  isDefined: boolean,
  add: (queue: Jobs<number, void>) => Promise<unknown>,
): Promise<number> {
  await using node = createNode({ cluster: "bench", storage: memoryStorage() });
  const done = Promise.withResolvers<void>();
  let left = JOBS;
  const handler = (_: number): Promise<void> => {
    if (--left === 0) done.resolve();
    return Promise.resolve();
  };
  const queue = isDefined
    ? mount(node, { queue: define.jobs("queue", handler) }).queue
    : node.use("queue", jobs<number>());
  if (!isDefined) queue.work(handler);
  await queue.ready;
  return await cpuOf(() => Promise.all([add(queue), done.promise])) / JOBS;
}

await compare(
  "µs of a job, added singly",
  (isDefined) =>
    jobCost(
      isDefined,
      (queue) =>
        Promise.all(Array.from({ length: 10 }, async () => {
          for (let n = 0; n < JOBS / 10; n++) {
            await queue.add(n);
          }
        })),
    ),
);
await compare(
  "µs of a job in a backlog",
  (isDefined) =>
    jobCost(
      isDefined,
      (queue) =>
        queue.addMany(Array.from({ length: JOBS }, (_, data) => ({ data }))),
    ),
);
