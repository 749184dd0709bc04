// deno-lint-ignore-file no-console -- prints its results

/**
 * `deno task bench:apps` compares objects, jobs, sessions, rate limits and documents with packages for Redis
 * and PostgreSQL at equal durability, and prints Markdown. A complete run also writes `bench/results/`.
 *
 * @module
 */
import { parseArgs } from "@std/cli/parse-args";
import { platform } from "../versions.ts";
import { install, versions } from "./install.ts";
import { measure, type Plan } from "./measure.ts";
import { chart, page, rows, type Table } from "./report.ts";
import {
  type Group,
  GROUPS,
  type Running,
  type Setup,
  SETUPS,
} from "./setups.ts";
import { type Work, WORKS } from "./works.ts";

const USAGE = `Usage: deno task bench:apps [OPTION]...

--work NAME   ${WORKS.map(({ name }) => name).join(", ")}
--setup NAME  a group (${
  Object.keys(GROUPS).join(", ")
}), or one of its setups, such as three/devts
--turns N     number of turns of each setup (5)
--seconds N   duration of a turn (1.5)
--built       uses the last build of devts

--work and --setup take several names with commas.`;

/** Measures the setups of one group. Each keeps its processes for all workloads. */
async function measureGroup(
  group: Group,
  setups: readonly Setup[],
  works: readonly Work[],
  plan: Plan,
): Promise<Table[]> {
  await using stack = new AsyncDisposableStack();
  const started = new Map<string, Running>();
  const tables: Table[] = [];
  for (const work of works.filter(({ groups }) => groups.includes(group))) {
    const entrants = new Map<string, Running>();
    for (const { name, only, start } of setups) {
      if (only && !only.includes(work.name)) continue;
      const running = started.get(name) ?? await start(stack);
      started.set(name, running);
      entrants.set(name, running);
    }
    if (entrants.size === 0) continue;
    try {
      const table = {
        group,
        title: work.title,
        results: await measure(work, entrants, plan),
      };
      for (const row of rows(table)) console.error(`${group} ${row}`);
      tables.push(table);
    } catch (error) {
      console.error(`Cannot measure ${work.name} in ${group}:`, error);
      Deno.exitCode = 1;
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
    default: { work: "", setup: "", turns: "5", seconds: "1.5" },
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
  if (flags.help || unknown.length > 0) {
    for (const text of unknown) console.error(`Cannot use "${text}"`);
    console.error(USAGE);
    Deno.exitCode = flags.help ? 0 : 2;
    return;
  }
  if (!flags.built) await install();
  const loads = [Deno.loadavg()[0]];
  const tables: Table[] = [];
  for (const [group, some] of Map.groupBy(setups, ({ group }) => group)) {
    tables.push(...await measureGroup(group, some, works, plan));
    loads.push(Deno.loadavg()[0]);
  }
  const all = Object.entries({ ...await platform(), ...await versions() });
  const text = page(
    tables,
    `Measured in ${plan.turns} turns of ${plan.seconds} s. Load average at the start and after each group: ${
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
