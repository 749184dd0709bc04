/** A small application with objects, a queue, a topic and two workflows, and a script that uses it. */

/** The parts of a program. All but the options and the script are bodies of functions. */
export const PARTS = [
  "queueOptions",
  "workerOptions",
  "consumerOptions",
  "method",
  "asyncMethod",
  "alarm",
  "job",
  "message",
  "child",
  "parent",
  "script",
] as const;

/**
 * The lines of JavaScript in each part. No line needs another one, so any can be removed. Each line of the script is
 * an expression, which starts a second after the one before.
 */
export type Program = {
  readonly [Part in typeof PARTS[number]]?: readonly string[];
};

/** The lines of a script that end the server. Another one then starts with the same storage. */
export const DEPLOYS: readonly string[] = ["drain()", "close()", "crash()"];

/** Ends each script: lets leases and retries run out, and reads all that is stored. */
const ENDING: readonly string[] = [
  "pass(90_000)",
  'things.get("a").rows()',
  'things.get("b").rows()',
  'things.get("sum").rows()',
  "allMessages(events)",
  "allRuns(parents)",
  "allJobs(queue)",
  "allRuns(children)",
];

/** Returns the part of the script that each server runs. */
export function scriptsOf({ script = [] }: Program): string[][] {
  const scripts: string[][] = [[]];
  for (const line of [...script, ...ENDING]) {
    scripts.at(-1)?.push(line);
    if (DEPLOYS.includes(line)) scripts.push([]);
  }
  return scripts;
}

/** Returns the code with which each server starts. `server.ts` provides the names that it does not declare. */
export function setupOf(program: Program): string {
  const body = (lines: readonly string[] = [], indent = "  "): string =>
    lines.map((line) => `\n${indent}${line}`).join("");
  const options = (lines: readonly string[] = []): string =>
    `{ ${["attempts: 2", "backoff: 700", ...lines].join(", ")} }`;
  const isLog = /this\.log|things\.read/.test(JSON.stringify(program));
  // deno-fmt-ignore
  return `class Thing extends ${isLog ? "LogObject" : "KeyedObject"} {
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
}
const things = node.use("things", objects(Thing));
const queue = node.use("queue", jobs(${options(program.queueOptions)}));
const events = node.use("events", topic());
const children = node.use("children", workflow(async (step, data) => {
  const see = replayed("child " + data.name), open = [];${body(program.child)}
}, ${options()}));
const parents = node.use("parents", workflow(async (step, data) => {
  const see = replayed("parent " + data.name), open = [];${body(program.parent)}
}, ${options()}));
queue.work(async (data, context) => {
  const note = begin("job " + data.name, data, context.attempt);${body(program.job)}
}, { ${program.workerOptions ?? ""} });
events.consume("all", async (data, context) => {
  const note = begin("message " + data.name, data, context.attempt);${body(program.message)}
}, ${options(program.consumerOptions)});`;
}

/** Returns the whole program, for a person to read. */
export function textOf(program: Program): string {
  return [
    setupOf(program),
    "",
    "// One line each second:",
    ...program.script ?? [],
  ]
    .join("\n");
}

/** Removes each line without which a program still fails. */
export async function shrink(
  program: Program,
  fails: (program: Program) => Promise<boolean>,
): Promise<Program> {
  let shortest = program;
  for (const part of PARTS.toReversed()) {
    for (let at = (program[part]?.length ?? 0) - 1; at >= 0; at--) {
      const shorter = { ...shortest, [part]: shortest[part]?.toSpliced(at, 1) };
      if (await fails(shorter)) shortest = shorter;
    }
  }
  return shortest;
}
