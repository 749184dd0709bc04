// deno-lint-ignore-file no-console -- prints its results

/**
 * Compares the CPU time of an empty job of a definition with one of `node.use`. Each form has one node in memory, where
 * the difference is largest. They take many short turns, and the figures are medians.
 */
import { createNode, type Node } from "@devts/devts";
import { define, mount } from "@devts/devts/define";
import { type Jobs, jobs } from "@devts/devts/jobs";
import { memoryStorage } from "@devts/devts/storage";
import process from "node:process";

const JOBS = 300;
const WARM_UP = 50;
const TURNS = 250;

/** Adds the jobs of a turn. */
type Add = (queue: Jobs<number, void>) => Promise<unknown>;

/** Returns a function that runs a turn, and resolves to the CPU time of a job, in µs. */
function turnsOf(
  node: Node,
  isDefined: boolean,
  add: Add,
): () => Promise<number> {
  let done = Promise.withResolvers<void>();
  let count = 0;
  const handler = (_: number): Promise<void> => {
    if (++count % JOBS === 0) done.resolve();
    return Promise.resolve();
  };
  const queue = isDefined
    ? mount(node, { queue: define.jobs("queue", handler) }).queue
    : node.use("queue", jobs<number>());
  if (!isDefined) queue.work(handler);
  return async () => {
    done = Promise.withResolvers();
    const before = process.cpuUsage();
    await Promise.all([add(queue), done.promise]);
    const { user, system } = process.cpuUsage(before);
    return (user + system) / JOBS;
  };
}

async function compare(title: string, add: Add): Promise<void> {
  await using one = createNode({ cluster: "one", storage: memoryStorage() });
  await using other = createNode({
    cluster: "other",
    storage: memoryStorage(),
  });
  const [defined, used] = [turnsOf(one, true, add), turnsOf(other, false, add)];
  const pairs: [number, number][] = [];
  while (pairs.length < WARM_UP + TURNS) {
    pairs.push([await defined(), await used()]);
  }
  const median = (figure: (pair: [number, number]) => number): unknown =>
    pairs.slice(WARM_UP).map(figure).sort((a, b) => a - b)[TURNS / 2]?.toFixed(
      2,
    );
  console.log(
    `${title}: defined ${median(([a]) => a)} µs, node.use ${
      median(([, b]) => b)
    } µs, ratio ${median(([a, b]) => a / b)}`,
  );
}

await compare(
  "added singly",
  (queue) =>
    Promise.all(Array.from({ length: 10 }, async () => {
      for (let n = 0; n < JOBS / 10; n++) await queue.add(n);
    })),
);
await compare(
  "added at once",
  (queue) =>
    queue.addMany(Array.from({ length: JOBS }, (_, data) => ({ data }))),
);
