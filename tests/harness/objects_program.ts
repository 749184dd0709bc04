/**
 * The program that an `ObjectsProcess` runs: a node with objects that count. It carries out commands as
 * `node_program.ts` does. SIGTERM drains the node.
 *
 * @module
 */
import { createNode } from "@devts/devts";
import { KeyedObject, objects } from "@devts/node/objects";
import { sqlite } from "@devts/node/storage/sqlite";
import { wrapConnection, wrapTransport } from "@devts/transport";
import { tcp } from "@devts/transport/tcp";
import { Args } from "./json.ts";
import type { ObjectsSettings } from "./objects_process.ts";

const settings: ObjectsSettings = JSON.parse(Deno.args[0] ?? "{}");
const { id, voters, file, insecure = false, timeout = 30_000 } = settings;

/** Adds up numbers, and keeps texts. */
class Count extends KeyedObject<number> {
  add(by: number): [sum: number, token: number] {
    const sum = (this.store.get<number>("sum") ?? 0) + by;
    this.store.set("sum", sum);
    this.emit(sum);
    return [sum, this.token];
  }
  sum(): number {
    return this.store.get("sum") ?? 0;
  }
  owner(): string {
    return id;
  }
  fill(length: number): number {
    this.store.append("text/", "x".repeat(length));
    return this.store.entries("text/").length;
  }
  length(): number {
    return this.store.list<string>("text/")
      .reduce((sum, { length }) => sum + length, 0);
  }
  override onWatch(): number {
    return this.sum();
  }
}

// deno-lint-ignore no-console -- stderr holds the log of the node
const log = (text: string): void => console.error(text);
/** Resolves once messages pass. While the network is cut, they wait, as with a pulled cable. */
let passes = Promise.resolve();
let heal = (): void => {};
const transport = wrapTransport(tcp(), {
  connection: (connection) =>
    wrapConnection(connection, {
      async send(message) {
        await passes;
        await connection.send(message);
      },
      async receive(options) {
        const message = await connection.receive(options);
        await passes;
        return message;
      },
    }),
});
const node = createNode({
  cluster: "test",
  id,
  insecure,
  transport,
  logger: { debug() {}, info() {}, warn: log, error: log },
});
const data = { voters, timeout, ...file ? { storage: sqlite(file) } : {} };
const counts = node.use("counts", objects(Count, data));

/** An acknowledged call of `add`, with its times in ms. */
type Acknowledged = [
  key: string,
  sum: number,
  token: number,
  begun: number,
  ended: number,
];
let isLoaded = false;
let loops: Promise<void>[] = [];
let acknowledged: Acknowledged[] = [];
/** The keys of calls that failed, with the errors. */
let failed: [key: string, error: string][] = [];

/** What a client that watches a key has seen. */
interface Seen {
  /** The last sum; -1 before the first one. */
  last: number;
  readonly watch: Disposable;
}
let seen = new Map<string, Seen>();
/** Sums that did not come after the one before. */
let unexpected: string[] = [];

/** Watches a key. Each event must be 1 higher than the last sum, and each state not lower. */
function watch(key: string): void {
  const own: Seen = {
    last: -1,
    watch: counts.watch(key, {
      start: (sum) => {
        if (sum < own.last) {
          unexpected.push(`${key}: ${own.last}, start ${sum}`);
        }
        own.last = sum;
      },
      event: (sum) => {
        if (sum !== own.last + 1) {
          unexpected.push(`${key}: ${own.last}, ${sum}`);
        }
        own.last = sum;
      },
    }),
  };
  seen.set(key, own);
}

/** Waits until the clients that watch have seen the last sums. */
async function endWatches(): Promise<void> {
  for (const [key, own] of seen) {
    const sum = await counts.get(key).sum();
    while (own.last < sum) await new Promise((done) => setTimeout(done, 20));
    own.watch[Symbol.dispose]();
  }
}

async function addInLoop(keys: number): Promise<void> {
  while (isLoaded) {
    const key = `k${Math.floor(Math.random() * keys)}`;
    const begun = Date.now();
    try {
      const [sum, token] = await counts.get(key).add(1);
      acknowledged.push([key, sum, token, begun, Date.now()]);
    } catch (error) {
      failed.push([key, String(error)]);
    }
  }
}

const COMMANDS: Readonly<Record<string, (args: Args) => unknown>> = {
  listen: (args) => node.listen(args.text(0)),
  join: (args) => node.join(...args.texts(0)),
  ready: () => counts.ready,
  add: (args) => counts.get(args.text(0)).add(args.number(1)),
  sum: (args) => counts.get(args.text(0)).sum(),
  /** Returns the id of the node that owns a key. */
  owner: (args) => counts.get(args.text(0)).owner(),
  /** Starts clients that add 1 to random keys, and one that watches these keys. */
  load: (args) => {
    isLoaded = true;
    seen = new Map();
    unexpected = [];
    for (let i = 0; i < args.number(1); i++) watch(`k${i}`);
    acknowledged = [];
    failed = [];
    loops = Array.from(
      { length: args.number(0) },
      () => addInLoop(args.number(1)),
    );
  },
  /** Ends the clients, and returns what they have seen. */
  unload: async () => {
    isLoaded = false;
    await Promise.all(loops);
    await endWatches();
    return { acknowledged, failed, unexpected };
  },
  /** Number of calls that the clients have made so far. */
  progress: () => acknowledged.length,
  fill: (args) => counts.get(args.text(0)).fill(args.number(1)),
  length: (args) => counts.get(args.text(0)).length(),
  /** Cuts this node off from all others. */
  cut: () => {
    passes = new Promise((resolve) => heal = resolve);
  },
  heal: () => heal(),
  counters: () => ({ ...counts.counters }),
  close: () => node.close(),
};

async function carryOut(line: string): Promise<void> {
  const { id, verb, args } = JSON.parse(line);
  const answer: { id: number; value?: unknown; error?: string } = { id };
  try {
    const command = COMMANDS[verb];
    if (!command) throw new TypeError(`There is no command "${verb}"`);
    answer.value = await command(new Args(verb, args)) ?? null;
  } catch (error) {
    answer.error = String(error);
  }
  // deno-lint-ignore no-console -- the answer
  console.log(JSON.stringify(answer));
}

Deno.addSignalListener("SIGTERM", async () => {
  Deno.exit(await node.drain() ? 0 : 1);
});
let unread = "";
const input = Deno.stdin.readable.pipeThrough(new TextDecoderStream());
for await (const chunk of input) {
  const lines = (unread + chunk).split("\n");
  unread = lines.pop() ?? "";
  for (const line of lines) carryOut(line);
}
await node.close();
Deno.exit(0);
