// deno-lint-ignore-file no-console -- it answers on stdout

/**
 * A server with a long queue and a large key, also for the previous release. Its arguments are the URL of
 * PostgreSQL or the path of a file, and optionally `maxJobs`. It takes the commands of `command_process.ts`.
 */
import process from "node:process";
import { createInterface } from "node:readline";
import { createNode, exitOnSignal } from "@devts/devts";
import { jobs } from "@devts/devts/jobs";
import { KeyedObject, objects } from "@devts/devts/objects";
import { postgres } from "@devts/devts/storage/postgres";
import { sqlite } from "@devts/devts/storage/sqlite";

const DAY = 86_400_000;
/** Length of a row of the large key, in bytes. */
const ROW = 10_000;

class Archive extends KeyedObject {
  add(megabyte: number): void {
    for (let i = 0; i < 1e6 / ROW; i++) {
      this.store.set(`${megabyte}/${i}`, `${megabyte}`.padEnd(ROW));
    }
  }
  sum(): number {
    return this.store.list<string>().reduce(
      (sum, text) => sum + Number(text),
      0,
    );
  }
}

const [place = "", maxJobs] = process.argv.slice(2);
const storage = place.startsWith("postgres") ? postgres(place) : sqlite(place);
const node = createNode({ cluster: "shop", storage });
const archives = node.use("archives", objects(Archive));
const mails = node.use(
  "mails",
  jobs<number>(maxJobs ? { maxJobs: Number(maxJobs) } : {}),
);
const address = await node.listen("tcp://127.0.0.1:0");
exitOnSignal(node);
await node.start();

/** Number of commits of {@linkcode churn}, and its end. */
let turns = 0;
let churning: Promise<void> | null = null;
let peak = 0;

/** Each commit changes the first job and the last one by their ids, and adds one between them. */
async function churn(): Promise<void> {
  do {
    const job = { data: turns + 1, delay: DAY, replace: true };
    await mails.addMany([
      { ...job, id: "!first" },
      { ...job, id: `${turns % 10}-turn-${turns}` },
      { ...job, id: "~last" },
    ]);
    turns++;
  } while (churning);
}

/** Returns the memory in use after a garbage collection, in MiB. It needs the flag `--expose-gc`. */
function measure(): number {
  const { gc }: { gc?: () => void } & object = globalThis;
  // The second one ends the freeing of the buffers that the first has found.
  gc?.();
  gc?.();
  const { heapUsed, external } = process.memoryUsage();
  return Math.round((heapUsed + external) / 2 ** 20);
}

const COMMANDS: Readonly<Record<string, (count: number) => unknown>> = {
  address: () => address,
  isOwner: () => mails.counters.ownedPartitions > 0,
  /** Adds jobs, of which every second one is delayed, and every tenth has a key. */
  async fill(count) {
    for (let at = 0; at < count; at += 1_000) {
      await mails.addMany(Array.from({ length: 1_000 }, (_, i) => ({
        id: crypto.randomUUID(),
        data: at + i,
        delay: i % 2 * DAY,
        key: i % 10 === 0 ? `tenant ${i % 70}` : "",
      })));
    }
  },
  async archive(megabytes) {
    for (let i = 0; i < megabytes; i++) await archives.get("all").add(i);
  },
  sum: () => archives.get("all").sum(),
  startChurn: () => void (churning = churn()),
  async stopChurn() {
    const last = churning;
    churning = null;
    await last;
    return turns;
  },
  /** Returns the data of the jobs that `churn` changes, and the number of waiting jobs. */
  async state() {
    const [first, last] = [await mails.get("!first"), await mails.get("~last")];
    return [first?.data ?? 0, last?.data ?? 0, (await mails.counts()).waiting];
  },
  /** Processes jobs, and returns true if those without a key came in the order in which they were added. */
  async work(count) {
    const { promise, resolve } = Promise.withResolvers<void>();
    const seen: number[] = [];
    await using _work = mails.work((n) => {
      if (seen.push(n) >= count) resolve();
    }, { concurrency: 1 });
    await promise;
    const plain = seen.filter((n) => n % 10 !== 0);
    return plain.every((n, at) => n === 2 * (at + 1 + (at >> 2)));
  },
  watchMemory: (interval) =>
    void setInterval(() => peak = Math.max(peak, measure()), interval),
  /** Returns the highest memory since the last call, in MiB. */
  peak() {
    const highest = Math.max(peak, measure());
    peak = 0;
    return highest;
  },
};

for await (const line of createInterface(process.stdin)) {
  const { id, verb, args }: { id: number; verb: string; args: number } = JSON
    .parse(line);
  Promise.resolve(COMMANDS[verb]?.(args)).then(
    (value = null) => console.log(JSON.stringify({ id, value })),
    (error) => console.log(JSON.stringify({ id, error: String(error) })),
  );
}
await node.close();
