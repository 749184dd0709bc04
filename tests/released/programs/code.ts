/** Turns a program into JavaScript. `server.ts` provides the names that the code does not declare. */
import { DEPLOYS, type Program } from "./program.ts";

/** The code of one feature. */
interface Feature {
  /** The declarations that both forms need. */
  readonly shared?: string;
  /** The argument of `node.use`, and the statement that starts its worker. */
  readonly used: string;
  readonly worker?: string;
  /** Its properties in the argument of `mount`. */
  readonly defined: string;
  /** The lines of a script that read all its data. */
  readonly reads: readonly string[];
}

function body(lines: readonly string[] = [], indent = "  "): string {
  return lines.map((line) => `\n${indent}${line}`).join("");
}

function options(...parts: (readonly string[] | undefined)[]): string {
  const lines = parts.flatMap((part) => part ?? []);
  return `{ ${["attempts: 2", "backoff: 700", ...lines].join(", ")} }`;
}

function handler(kind: string, lines?: readonly string[]): string {
  return `async (data, context) => {
  const note = begin("${kind} " + data.name, data, context.attempt);${
    body(lines)
  }
}`;
}

function workflowOf(
  name: string,
  kind: "parent" | "child",
  program: Program,
): Feature {
  const args = `async (step, data) => {
  const see = replayed("${kind} " + data.name), open = [];${body(program[kind])}
}, ${options(program[`${kind}Options`])}`;
  return {
    used: `workflow(${args})`,
    defined: `${name}: define.workflow("${name}", ${args})`,
    reads: [`allRuns(${name})`],
  };
}

// deno-fmt-ignore
function allFeaturesOf(program: Program): Record<string, Feature> {
  const [plain, log] = program.isDefined ? ["DefinedObject", "DefinedLogObject"] : ["KeyedObject", "LogObject"];
  const isLog = /this\.log|things\.read/.test(JSON.stringify(program));
  const job = handler("job", program.job);
  const consumer = `${handler("message", program.message)}, ${options(program.consumerOptions)}`;
  const page = `Page, { ${program.pageOptions ?? ""} }`;
  const bulkJob = `async (n, context) => {
  tally(n, context.attempt);
  await sleep(1_370);${body(program.bulkJob)}
}`;
  return {
    things: {
      shared: `class Thing extends ${isLog ? log : plain} {
  add(value) { this.store.append("added/", value); return value; }
  rows() { return [this.store.list(), this.alarm !== null]; }
  change(data) {
    const note = begin("method " + data.name, data);${body(program.method, "    ")}
  }
  async slowly(data) {
    const note = begin("method " + data.name, data);${body(program.asyncMethod, "    ")}
  }
  async onAlarm() {
    const data = { name: this.key }, note = begin("alarm " + this.key);${body(program.alarm, "    ")}
  }
}`,
      used: "objects(Thing)",
      defined: 'things: define.objects("things", Thing)',
      reads: ["a", "b", "sum"].map((key) => `things.get("${key}").rows()`),
    },
    events: {
      used: "topic()",
      worker: `events.consume("all", ${consumer});`,
      defined: `events: define.topic("events"),\nall: define.consumer("all", () => defined.events, ${consumer})`,
      reads: ["allMessages(events)"],
    },
    parents: workflowOf("parents", "parent", program),
    queue: {
      used: `jobs(${options(program.queueOptions)})`,
      worker: `queue.work(${job}, { ${program.workerOptions ?? ""} });`,
      defined: `queue: define.jobs("queue", ${job}, ${options(program.queueOptions, program.workerOptions)})`,
      reads: ["allJobs(queue)"],
    },
    children: workflowOf("children", "child", program),
    bulk: {
      used: `jobs(${options(program.queueOptions)})`,
      worker: `bulk.work(${bulkJob}, { concurrency: 40 });`,
      defined: `bulk: define.jobs("bulk", ${bulkJob}, ${options(program.queueOptions, ["perNode: 40"])})`,
      reads: ["bulk.pause()", "pass(2_000)", "backlogOf(bulk)"],
    },
    pages: {
      shared: `class Page extends ${plain} {
  #visits = 0;
  fill(size) { this.store.set("text", "x".repeat(size)); return size; }
  async visit() {
    const visits = ++this.#visits;${body(program.visit, "    ")}
    return visits;
  }
  saved() { return this.store.get("visits") ?? 0; }
  save() { this.store.set("visits", this.saved() + this.#visits); this.#visits = 0; return this.saved(); }
  onAlarm() { this.save(); }
}
const ofAll = (handle, count, call) => sumOf(times(count, (n) => call(handle.get("p" + n), count)));`,
      used: `objects(${page})`,
      defined: `pages: define.objects("pages", ${page})`,
      reads: ["ofAll(pages, 200, (page) => page.saved())", "pass(15_000)"],
    },
  };
}

/** Returns the features that the script names, and those that they name. Idle ones would take most of the CPU time. */
function featuresOf(program: Program): [string, Feature][] {
  const all = Object.entries(allFeaturesOf(program));
  const reached = new Set<string>();
  const follow = (code: string): void => {
    for (const [name, { shared = "", defined }] of all) {
      if (reached.has(name) || !code.includes(name)) continue;
      reached.add(name);
      follow(shared + defined);
    }
  };
  follow(`${program.script}`);
  return all.filter(([name]) => reached.has(name));
}

/** Returns the part of the script that each server runs. The last lets leases run out, and reads all that is stored. */
export function scriptsOf(program: Program): string[][] {
  const lines = [
    ...program.script ?? [],
    // With a database, each idle second takes statements.
    ...program.hasPostgres ? ["pass(40_000)", "booked()"] : ["pass(90_000)"],
    ...featuresOf(program).flatMap(([, { reads }]) => reads),
  ];
  const scripts: string[][] = [[]];
  for (const line of lines) {
    scripts.at(-1)?.push(line);
    if (DEPLOYS.includes(line)) scripts.push([]);
  }
  return scripts;
}

/** Returns the code with which each server starts. */
export function setupOf(program: Program): string {
  const features = featuresOf(program);
  const names = features.map(([name]) => name).join(", ");
  const lines = program.isDefined
    ? [
      "class Declined extends Error {}",
      "const defined = {",
      "errors: define.errors({ Declined }),",
      ...features.map(([, { defined }]) => `${defined},`),
      "};",
      `const { ${names} } = mount(node, defined, { env: { fee: 3 } });`,
    ]
    : [
      ...features.map(([name, { used }]) =>
        `const ${name} = node.use("${name}", ${used});`
      ),
      ...features.flatMap(([, { worker }]) => worker ?? []),
    ];
  return [...features.flatMap(([, { shared }]) => shared ?? []), ...lines].join(
    "\n",
  );
}

/** Returns the whole program, for a person to read. */
export function textOf(program: Program): string {
  return [
    ...program.hasPostgres ? ["// The storage is PostgreSQL."] : [],
    ...program.hasSmallHeap ? ["// The heap is small, and half full."] : [],
    setupOf(program),
    "",
    "// One line each second:",
    ...scriptsOf(program).flat(),
  ].join("\n");
}
