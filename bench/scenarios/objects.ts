/**
 * Objects on three nodes with files of their own: calls per second, and how long a key does not answer
 * if its owner fails. The nodes are `objects_node.ts`.
 *
 * Beside reads of remote keys, it measures requests with the same data to the same nodes. Beside reads
 * of own keys, it measures calls of a plain method whose arguments and result are encoded and decoded.
 * The processor time for each is that of all nodes.
 */
import { Child } from "../child.ts";
import { newFolder } from "../folder.ts";
import { cpuOf } from "../processes.ts";
import { median } from "../figures.ts";
import { link } from "./nodes.ts";
import { scaled, type Scenario, type ScenarioOptions } from "./scenario.ts";

const HOSTS = ["a", "b", "c"];
const TURNS = 5;
/** Number of slices of each kind of calls: in a warm-up, and in a measurement. */
const WARM_UP = 40;
const SLICES = 60;
/** Duration of a slice, in ms. It is short, as the speed of a machine changes within a second. */
const SLICE = 100;

/** Names of the calls that `objects_node.ts` makes. Those that are compared alternate in slices. */
const CALLS = [
  ["requests to other nodes", "reads of remote keys"],
  ["plain calls with encoded data", "reads of own keys"],
  ["writes of remote keys"],
  ["writes of own keys"],
  ["writes of any keys"],
];

/** Calls of objects, and the time until another owner answers. */
export const objects: readonly Scenario[] = [
  ...[1, 64].map((callers) => ({
    name: `calls of objects, ${callers} ${
      callers === 1 ? "caller" : "callers"
    }, writes on the disks of 3 nodes`,
    measure: (options: ScenarioOptions) => measureCalls(callers, options),
  })),
  ...(["SIGKILL", "SIGSTOP"] as const).map((signal) => ({
    name: `time until a key answers after a ${signal} of its owner`,
    measure: (options: ScenarioOptions) => measureTakeover(signal, options),
  })),
];

/** Starts the nodes. They end with the stack. */
async function start(
  stack: AsyncDisposableStack,
): Promise<ReadonlyMap<string, Child>> {
  const folder = await newFolder(stack);
  const program = new URL("./objects_node.ts", import.meta.url);
  const nodes = new Map(
    HOSTS.map((id) => [id, stack.use(new Child(program, { args: [id] }))]),
  );
  await link(nodes.values());
  for (const [id, node] of nodes) {
    const voters = HOSTS.join(" ");
    await node.ask("open", { voters, file: `${folder}/${id}.db` });
  }
  await Promise.all([...nodes.values()].map((node) => node.ask("ready")));
  return nodes;
}

async function measureCalls(
  callers: number,
  options: ScenarioOptions,
): Promise<string> {
  await using stack = new AsyncDisposableStack();
  const nodes = await start(stack);
  const ms = scaled(SLICE, options, 20);
  const cpu = (): number =>
    [...nodes.values()].reduce((sum, { pid }) => sum + cpuOf(pid), 0);
  const alternate = async (kinds: readonly string[], slices: number) => {
    const sums = kinds.map((what) => ({ what, count: 0, time: 0, cpu: 0 }));
    for (let slice = 0; slice < scaled(slices, options); slice++) {
      for (const sum of sums) {
        const before = cpu();
        const { what } = sum;
        const result = await nodes.get("a")?.ask("call", { what, callers, ms });
        sum.cpu += cpu() - before;
        sum.count += result?.number("count") ?? 0;
        sum.time += result?.number("time") ?? 0;
      }
    }
    return sums;
  };
  const figures: string[] = [];
  for (const kinds of CALLS) {
    options.progress(kinds.join(" and "));
    await alternate(kinds, WARM_UP);
    for (const { what, count, time, cpu } of await alternate(kinds, SLICES)) {
      const rate = Math.round(1_000 * count / time);
      const each = (1_000 * cpu / count).toFixed(1);
      figures.push(`${what} ${rate}/s, ${each} µs of processor time`);
    }
  }
  return figures.join("; ");
}

async function measureTakeover(
  signal: Deno.Signal,
  options: ScenarioOptions,
): Promise<string> {
  const times: number[] = [];
  const turns = scaled(TURNS, options);
  for (let turn = 1; turn <= turns; turn++) {
    await using stack = new AsyncDisposableStack();
    const nodes = await start(stack);
    const owner = (await nodes.get("a")?.ask("owner", { key: "k" }))
      ?.text("owner") ?? "";
    const other = HOSTS.find((id) => id !== owner) ?? "";
    nodes.get(owner)?.signal(signal);
    const answer = await nodes.get(other)?.ask("owner", { key: "k" });
    times.push(answer?.number("time") ?? 0);
    options.progress(`turn ${turn} of ${turns}`);
  }
  return `${Math.round(median(times))} ms`;
}
