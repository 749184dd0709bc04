/**
 * Costs of three nodes with many keys that nobody uses: their start, memory and processor time. The nodes
 * are `idle_keys_node.ts`.
 */
import { Child } from "../child.ts";
import { newFolder } from "../folder.ts";
import { cpuOf, residentOf } from "../processes.ts";
import { now, pause } from "../serve.ts";
import { link } from "./nodes.ts";
import { scaled, type Scenario, type ScenarioOptions } from "./scenario.ts";

const HOSTS = ["a", "b", "c"];
const PROGRAM = new URL("./idle_keys_node.ts", import.meta.url);
/** Writes keys into the file of a stopped node. */
const WRITER = new URL(
  "../../node/objects/tests/_write_keys.ts",
  import.meta.url,
);
/** Time after the start in which nodes compile their code, in ms. */
const WARM_UP = 30_000;
/** Time of the measurement, in ms. It is long, as V8 shrinks an idle heap once, which takes up to 0.2 s. */
const DURATION = 60_000;

/** Costs of keys that nobody uses. */
export const idleKeys: readonly Scenario[] = [10_000, 100_000, 1_000_000].map((
  keys,
) => ({
  name: `${keys} idle keys of objects on 3 nodes`,
  measure: (options) => measure(keys, options),
}));

async function measure(
  keys: number,
  options: ScenarioOptions,
): Promise<string> {
  await using stack = new AsyncDisposableStack();
  const folder = await newFolder(stack);
  {
    await using stack = new AsyncDisposableStack();
    await start(stack, folder);
  }
  options.progress("writes the keys");
  await Promise.all(
    HOSTS.map((id) => writeKeys(`${folder}/${id}.db`, scaled(keys, options))),
  );
  const begun = now();
  const nodes = await start(stack, folder);
  const ready = now() - begun;
  for (const node of nodes) {
    const answer = await node.ask("length", { key: "note/0" });
    if (answer.number("length") !== 100) throw new Error("A key is lost");
  }
  const cpu = nodes.map(({ pid }) => cpuOf(pid) / 1_000);
  const rounds = async (): Promise<number> => {
    const all = await Promise.all(nodes.map((node) => node.ask("rounds")));
    return all.reduce((sum, one) => sum + one.number("rounds"), 0);
  };
  await pause(scaled(WARM_UP, options));
  await Promise.all(nodes.map((node) => node.ask("collect")));
  const memory = nodes.map(({ pid }) => residentOf(pid));
  const asked = await rounds();
  const used = nodes.map(({ pid }) => cpuOf(pid));
  const from = now();
  await pause(scaled(DURATION, options));
  const time = now() - from;
  const shares = nodes.map(({ pid }, i) =>
    100 * (cpuOf(pid) - (used[i] ?? 0)) / time
  );
  const list = (figures: readonly number[], digits: number): string =>
    figures.map((one) => one.toFixed(digits)).join(", ");
  return `ready after ${(ready / 1_000).toFixed(1)} s and ${
    list(cpu, 1)
  } s of processor time; ${list(memory, 0)} MiB; ${
    list(shares, 1)
  } % of a processor; ${await rounds() - asked} rounds of the voters`;
}

async function writeKeys(path: string, count: number): Promise<void> {
  const { success, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", "--no-check", WRITER.pathname, path, `${count}`],
  }).output();
  if (!success) throw new Error(new TextDecoder().decode(stderr));
}

async function start(
  stack: AsyncDisposableStack,
  folder: string,
): Promise<readonly Child[]> {
  const nodes = HOSTS.map((id) =>
    stack.use(
      new Child(PROGRAM, {
        flags: ["-A", "--v8-flags=--expose-gc"],
        args: [id, `${folder}/${id}.db`],
      }),
    )
  );
  await link(nodes);
  await Promise.all(nodes.map((node) => node.ask("ready")));
  return nodes;
}
