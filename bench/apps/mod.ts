// deno-lint-ignore-file no-console -- prints its results

/**
 * `deno task bench:apps` compares objects, jobs, topics, workflows and more with packages for Redis
 * and PostgreSQL at equal durability, and prints Markdown. A complete run also writes `bench/results/`.
 *
 * @module
 */
import { parseArgs } from "@std/cli/parse-args";
import { platform } from "../report/versions.ts";
import { install, versions } from "./install.ts";
import { measure, type Plan } from "./measure.ts";
import { chart } from "./chart.ts";
import { page, rows, type Table } from "./report.ts";
import {
  type Group,
  GROUPS,
  type Running,
  type Setup,
  SETUPS,
} from "./setups.ts";
import type { Work } from "./work.ts";
import { WORKS } from "./works.ts";

const USAGE = `Usage: deno task bench:apps [OPTION]...

--work NAME   ${WORKS.map(({ name }) => name).join(", ")}
--setup NAME  a group (${
  Object.keys(GROUPS).join(", ")
}), or one of its setups, such as three/devts
--turns N     number of turns of each setup (3)
--seconds N   duration of a turn (1)
--built       uses the last build of devts

--work and --setup take several names with commas. The variable NODE_FLAGS has flags for the servers,
such as --cpu-prof.`;

/** A workload, and the setups of one group that run it. */
interface Step {
  readonly group: Group;
  readonly work: Work;
  readonly setups: readonly Setup[];
}

function stepsOf(works: readonly Work[], all: readonly Setup[]): Step[] {
  return [...Map.groupBy(all, ({ group }) => group)].flatMap(([group, some]) =>
    works.filter(({ groups }) => groups.includes(group)).map((work) => ({
      group,
      work,
      setups: some.filter(({ only }) => only?.includes(work.name) ?? true),
    }))
  ).filter(({ setups }) => setups.length > 0);
}

/** Measures all steps. A setup keeps its processes from its first step to its last. */
async function measureAll(
  steps: readonly Step[],
  plan: Plan,
): Promise<Table[]> {
  await using all = new AsyncDisposableStack();
  const started = new Map<
    Setup,
    { running: Running; stack: AsyncDisposableStack }
  >();
  const tables: Table[] = [];
  for (const [at, { group, work, setups }] of steps.entries()) {
    const seconds = (performance.now() / 1_000).toFixed(0);
    console.error(
      `[${at + 1}/${steps.length}, ${seconds} s] ${group}: ${work.name}`,
    );
    try {
      const entrants = new Map<string, Running>();
      for (const setup of setups) {
        let one = started.get(setup);
        if (!one) {
          const stack = all.use(new AsyncDisposableStack());
          started.set(
            setup,
            one = { stack, running: await setup.start(stack) },
          );
        }
        entrants.set(setup.name, one.running);
      }
      const { title, figure } = work;
      const table = {
        group,
        title,
        figure,
        results: await measure(work, entrants, plan),
      };
      for (const row of rows(table)) console.error(row);
      tables.push(table);
    } catch (error) {
      console.error(`Cannot measure ${work.name} in ${group}:`, error);
      Deno.exitCode = 1;
    }
    const needed = steps.slice(at + 1).flatMap(({ setups }) => setups);
    for (const setup of setups) {
      if (!needed.includes(setup)) {
        await started.get(setup)?.stack.disposeAsync();
      }
    }
  }
  return tables;
}

async function write(name: string, text: string): Promise<void> {
  const file = new URL(`../results/${name}`, import.meta.url);
  await Deno.writeTextFile(file, text);
  const args = ["fmt", "--quiet", file.pathname];
  await new Deno.Command(Deno.execPath(), { args }).output();
}

async function main(args: string[]): Promise<void> {
  const unknown: string[] = [];
  const flags = parseArgs(args, {
    boolean: ["built", "help"],
    string: ["work", "setup", "turns", "seconds"],
    default: { work: "", setup: "", turns: "3", seconds: "1" },
    unknown: (text) => void unknown.push(text),
  });
  const plan = {
    turns: Number(flags.turns),
    seconds: Number(flags.seconds),
  };
  const choose = <T>(
    all: readonly T[],
    list: string,
    namesOf: (one: T) => string[],
  ): T[] => {
    const chosen = list === "" ? [] : list.split(",");
    unknown.push(
      ...chosen.filter((name) => !all.flatMap(namesOf).includes(name)),
    );
    return all.filter((one) =>
      chosen.length === 0 || namesOf(one).some((name) => chosen.includes(name))
    );
  };
  const works = choose(WORKS, String(flags.work), ({ name }) => [name]);
  const setups = choose(
    SETUPS,
    String(flags.setup),
    ({ group, name }) => [group, `${group}/${name}`],
  );
  if (!(Number.isInteger(plan.turns) && plan.turns > 0)) {
    unknown.push(`--turns ${flags.turns}`);
  }
  if (!(Number.isFinite(plan.seconds) && plan.seconds > 0)) {
    unknown.push(`--seconds ${flags.seconds}`);
  }
  const steps = stepsOf(works, setups);
  if (steps.length === 0 && unknown.length === 0) {
    unknown.push(`--work ${flags.work} --setup ${flags.setup}`);
  }
  if (flags.help || unknown.length > 0) {
    for (const text of unknown) console.error(`Cannot use "${text}"`);
    console.error(USAGE);
    Deno.exitCode = flags.help ? 0 : 2;
    return;
  }
  if (!flags.built) await install();
  const loads = [Deno.loadavg()[0]];
  const tables = await measureAll(steps, plan);
  loads.push(Deno.loadavg()[0]);
  const all = Object.entries({ ...await platform(), ...await versions() });
  const text = page(
    tables,
    `Measured in ${plan.turns} turns of ${plan.seconds} s. Load average at the start and at the end: ${
      loads.map((load) => load?.toFixed(1)).join(", ")
    }. ${all.map((entry) => entry.join(" ")).join(", ")}.`,
  );
  console.log(text);
  if (
    works.length + setups.length === WORKS.length + SETUPS.length &&
    Deno.exitCode === 0
  ) {
    await write("apps.md", text);
    await write("apps.svg", chart(tables));
  }
}

if (import.meta.main) await main(Deno.args);
