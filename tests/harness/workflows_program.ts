// deno-lint-ignore-file no-console -- it answers on stdout

/**
 * A server with one workflow, for Deno, Node.js and Bun. Its argument is the JSON of its {@linkcode Settings}. It takes
 * the commands of `command_process.ts`, and notes each execution of a step in a file that outlasts a kill.
 */
import { appendFileSync } from "node:fs";
import process from "node:process";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { createNode, exitOnSignal } from "@devts/devts";
import { postgres } from "@devts/devts/storage/postgres";
import { sqlite } from "@devts/devts/storage/sqlite";
import {
  type RunFilter,
  type StepContext,
  workflow,
} from "@devts/devts/workflows";

export interface Settings {
  readonly secret: string;
  /** Path of the file with an {@linkcode Execution} in each line. */
  readonly ledger: string;
  /** URL of the database; without it, `replica` is needed. */
  readonly url?: string;
  readonly callOnly?: boolean;
  readonly replica?: {
    readonly id: string;
    readonly folder: string;
    /** The address of each voter, by its id. */
    readonly voters: Readonly<Record<string, string>>;
  };
  /** Name of the first step. */
  readonly first: string;
}

/** An execution of a step. */
export interface Execution {
  readonly run: string;
  /** Its place in the run, from 0. */
  readonly n: number;
  readonly key: string;
  /** The result of the step before it, and its own, which no other execution has. */
  readonly saw: number;
  readonly result: number;
  readonly pid: number;
  readonly at: number;
}

const settings: Settings = JSON.parse(process.argv[2] ?? "");
const { secret, ledger, url = "", callOnly = false, replica } = settings;
const node = createNode({
  cluster: "shop",
  secret,
  ...replica
    ? {
      id: replica.id,
      voters: Object.keys(replica.voters),
      storage: sqlite(replica.folder),
    }
    : { storage: postgres(url, { callOnly }) },
});

function work(
  run: string,
  n: number,
  saw: number,
): (context: StepContext) => Promise<number> {
  return ({ id: key }) => {
    const [result, at] = [Math.random(), Date.now()];
    const execution: Execution = {
      run,
      n,
      key,
      saw,
      result,
      pid: process.pid,
      at,
    };
    appendFileSync(ledger, `${JSON.stringify(execution)}\n`);
    return sleep(300 + 600 * Math.random(), result);
  };
}

/** Returns the results of all its steps. It goes on until it gets a message. */
const orders = node.use(
  "orders",
  workflow(async (step, id: string) => {
    const results = [await step.do(settings.first, work(id, 0, 0))];
    while (!await step.waitFor("end", { timeout: 200 })) {
      results.push(
        await step.do("link", work(id, results.length, results.at(-1) ?? 0)),
      );
    }
    return results;
  }),
);
exitOnSignal(node);
await node.start(
  replica
    ? {
      listen: replica.voters[replica.id] ?? "",
      join: Object.values(replica.voters),
    }
    : { listen: "tcp://127.0.0.1:0" },
);

/** Starts every other run in a transaction, if there is a database. */
async function start(ids: readonly string[]): Promise<void> {
  const isPlain = (_: string, at: number): boolean => !url || at % 2 === 0;
  await Promise.all(ids.filter(isPlain).map((id) => orders.start(id, { id })));
  if (!url) return;
  const { default: pg } = await import("pg");
  const transaction = new pg.Client(url);
  await transaction.connect();
  await transaction.query("begin");
  for (const [at, id] of ids.entries()) {
    if (!isPlain(id, at)) await orders.start(id, { id, transaction });
  }
  await transaction.query("commit");
  await transaction.end();
}

const COMMANDS: Readonly<Record<string, (...args: string[]) => unknown>> = {
  start: (...ids) => start(ids),
  async end(...ids) {
    await Promise.all(ids.map((id) => orders.send(id, "end")));
    return await Promise.all(ids.map((id) => orders.result(id)));
  },
  // The test names a state.
  list: (state) =>
    Array.fromAsync(orders.list(state as RunFilter), ({ id }) => id),
  retry: (...ids) => Promise.all(ids.map((id) => orders.retry(id))),
  owned: () => orders.counters.ownedPartitions,
};

for await (const line of createInterface(process.stdin)) {
  const { id, verb, args } = JSON.parse(line);
  Promise.resolve(COMMANDS[verb]?.(...args)).then(
    (value = null) => console.log(JSON.stringify({ id, value })),
    (error) => console.log(JSON.stringify({ id, error: String(error) })),
  );
}
await node.close();
