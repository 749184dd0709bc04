/**
 * The cost of one event, request, member, name or entry while there are more and more of them. It
 * must not grow with their number. All nodes are in this process, which measures ratios, not
 * speed. The result is also drawn, as `growth.svg`.
 */
import { createNode, type Node } from "@devts/devts";
import { map } from "@devts/devts/state";
import { swim } from "@devts/routing/swim";
import type { Transport } from "@devts/transport";
import { memory } from "@devts/transport/memory";
import { OTHERS, OWN } from "../events/chart.ts";
import { silent, until } from "../harness/serve.ts";
import { bars, type Group } from "../report/svg.ts";
import type { Scenario, ScenarioOptions } from "./scenario.ts";

/** Time for which each cost is measured, in ms. */
const DURATION = 600;
/** Duration of a sample, in ms. The fastest one counts, as others use the machine, too. */
const SAMPLE = 10;
/** Factor above which a cost has grown. Caches explain smaller ones. */
const GROWN = 3;
/** Number of requests and names that nodes accept. */
const LIMIT = 1_000_000;
const IMAGE = new URL("./growth.svg", import.meta.url);

/** Runs an operation `count` times. */
type Operation = (count: number) => Promise<void>;

/** A cost, and the numbers at which it is measured. */
interface Growth {
  readonly name: string;
  readonly sizes: readonly number[];
  /** Creates this number of things, and returns the operation to measure. */
  prepare(size: number, resources: AsyncDisposableStack): Promise<Operation>;
}

/** Growth of costs with the size of a cluster and of its contents. */
export const growth: readonly Scenario[] = [
  { name: "growth: costs at 10 and 100 times the number", measure },
];

const NODES = [5, 50, 500];
const COUNTS = [10, 1_000, 100_000];

const GROWTHS: readonly Growth[] = [
  {
    name: "an event to one of N nodes",
    sizes: NODES,
    prepare: async (size, resources) => {
      const { hub } = await star(size, resources);
      return (count) => repeat(count, () => hub.send("n0", "event", 1));
    },
  },
  {
    name: "an event with a new name, to one of N nodes",
    sizes: NODES,
    prepare: async (size, resources) => {
      const { hub } = await star(size, resources);
      let next = 0;
      return (count) => repeat(count, () => hub.emit(`new.${next++}`, 1));
    },
  },
  {
    name: "an event to all of N nodes, for each",
    sizes: NODES,
    prepare: async (size, resources) => {
      const { hub } = await star(size, resources);
      return (count) => repeat(count / size, () => hub.emit("event", 1));
    },
  },
  {
    name: "a request to one of N nodes",
    sizes: NODES,
    prepare: async (size, resources) => {
      const { hub } = await star(size, resources);
      return (count) => repeat(count, () => hub.request("n0", "event", 1));
    },
  },
  {
    name: "a member that joins N others and leaves",
    sizes: NODES,
    prepare: async (size, resources) => {
      const { transport } = await star(size, resources);
      let joined = 0;
      return (count) =>
        repeat(count, async () => {
          const node = nodeOf(`new${joined++}`, transport, true);
          await node.join("memory://hub");
          await node.close();
        });
    },
  },
  {
    name: "an event with one of N names",
    sizes: COUNTS,
    prepare: async (size, resources) => {
      const [one] = await pairWithNames(size, resources);
      let next = 0;
      return (count) =>
        repeat(count, () => one.emit(`event${next++ % size}`, 1));
    },
  },
  {
    name: "a handler that is added beside N names, and removed",
    sizes: COUNTS,
    prepare: async (size, resources) => {
      const [one, two] = await pairWithNames(size, resources);
      return (count) =>
        repeat(count, async () => {
          using _other = two.on("other", () => {});
          await one.request("two", "echo", 1);
        });
    },
  },
  {
    name: "an event to N handlers, for each",
    sizes: [10, 100, 1_000],
    prepare: async (size, resources) => {
      const [one, two] = await pair(resources);
      for (let i = 0; i < size; i++) two.on("event", () => {});
      await one.request("two", "echo", 1);
      return (count) => repeat(count / size, () => one.emit("event", 1));
    },
  },
  {
    name: "a request while N others are open",
    sizes: COUNTS,
    prepare: async (size, resources) => {
      const [one, two] = await pair(resources);
      two.on("never", () => new Promise(() => {}));
      for (let i = 0; i < size; i++) {
        one.request("two", "never", 1, { timeout: 600_000 }).catch(() => {});
      }
      await one.request("two", "echo", 1);
      return (count) => repeat(count, () => one.request("two", "echo", 1));
    },
  },
  {
    name: "a write to a map of N entries",
    sizes: COUNTS,
    prepare: async (size, resources) => {
      const [one, two] = await pair(resources);
      const entries = one.use("map", map<number>());
      two.use("map", map<number>());
      for (let i = 0; i < size; i++) await entries.set(`key${i}`, i);
      await one.request("two", "echo", 1);
      let next = 0;
      return (count) =>
        repeat(count, () => entries.set(`key${next++ % size}`, next));
    },
  },
  {
    name: "a write to a map with N watchers of other keys",
    sizes: [10, 1_000, 10_000],
    prepare: async (size, resources) => {
      const [one] = await pair(resources);
      const entries = one.use("map", map<number>());
      for (let i = 0; i < size; i++) {
        entries.watch(() => {}, { key: `key${i}` });
      }
      return (count) => repeat(count, () => entries.set("other", count));
    },
  },
];

async function measure({ progress }: ScenarioOptions): Promise<string> {
  const groups: Group[] = [];
  const grown: string[] = [];
  for (const { name, sizes, prepare } of GROWTHS) {
    const costs: number[] = [];
    for (const size of sizes) {
      await using resources = new AsyncDisposableStack();
      costs.push(await costOf(await prepare(size, resources)));
      progress(`${name}, N = ${size}: ${costs.at(-1)?.toFixed(2)} µs`);
    }
    const [first = NaN] = costs;
    groups.push({
      title: name,
      bars: costs.map((cost, index) => ({
        name: `N = ${sizes[index]?.toLocaleString("en")}`,
        value: cost / first,
        label: `${(cost / first).toFixed(2)} · ${cost.toFixed(2)} µs`,
        colour: cost > GROWN * first ? OTHERS : OWN,
      })),
    });
    const factor = (costs.at(-1) ?? NaN) / first;
    if (factor > GROWN) grown.push(`${name} (× ${factor.toFixed(1)})`);
  }
  await Deno.writeTextFile(
    IMAGE,
    bars("Cost in proportion to that at the smallest N", groups),
  );
  return grown.length === 0
    ? `no cost is above ${GROWN} times that at the smallest number`
    : `these grow: ${grown.join(", ")}`;
}

/** Returns the cost of one operation in µs. */
async function costOf(run: Operation): Promise<number> {
  let count = 1;
  let least = Infinity;
  for (const end = performance.now() + DURATION; performance.now() < end;) {
    const startedAt = performance.now();
    await run(count);
    const time = performance.now() - startedAt;
    if (time < SAMPLE) count *= 2;
    else least = Math.min(least, time / count * 1_000);
  }
  return least;
}

async function repeat(
  count: number,
  run: () => Promise<unknown>,
): Promise<void> {
  for (let i = 0; i < count; i++) await run();
}

/** Creates a node with limits that no measurement reaches. */
function nodeOf(id: string, transport: Transport, isSpoke = false): Node {
  return createNode({
    cluster: "growth",
    id,
    transport,
    logger: silent,
    // A node that knows one member dials no others.
    ...isSpoke && { membership: swim({ maxMembers: 1 }) },
    limits: {
      requests: LIMIT,
      requestsPerPeer: LIMIT,
      running: LIMIT,
      subscriptions: LIMIT,
    },
  });
}

/** Starts a node with a link to each of `size` others, which have no links to each other. */
async function star(
  size: number,
  resources: AsyncDisposableStack,
): Promise<{ hub: Node; transport: Transport }> {
  const transport = memory();
  const hub = resources.use(nodeOf("hub", transport));
  await hub.listen("memory://hub");
  for (let i = 0; i < size; i++) {
    const node = resources.use(nodeOf(`n${i}`, transport, true));
    node.on("event", () => 1);
    if (i === 0) node.on("new.*", () => {});
    await node.join("memory://hub");
  }
  await until(() => hub.members.size === size, 10_000);
  return { hub, transport };
}

async function pair(
  resources: AsyncDisposableStack,
): Promise<readonly [Node, Node]> {
  const transport = memory();
  const one = resources.use(nodeOf("one", transport));
  const two = resources.use(nodeOf("two", transport));
  two.on("echo", (data) => data);
  await one.listen("memory://one");
  await two.join("memory://one");
  return [one, two];
}

/** Starts two nodes. The second handles the events `event0` to `event{size - 1}`. */
async function pairWithNames(
  size: number,
  resources: AsyncDisposableStack,
): Promise<readonly [Node, Node]> {
  const [one, two] = await pair(resources);
  for (let i = 0; i < size; i++) two.on(`event${i}`, () => {});
  // The list arrives in pieces of some thousand names.
  const some = Array.from(
    { length: 100 },
    (_, part) => `event${Math.floor(part / 100 * size)}`,
  );
  await one.ready({ handles: some });
  return [one, two];
}
