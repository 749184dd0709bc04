/**
 * A report that is written once each night, although five processes try. If the process that
 * writes it is killed, another one starts again. For the example, a night takes 3 s.
 *
 * It shows `once` beside a custom timer. For nightly jobs, prefer a schedule, as in `jobs.ts`.
 *
 * ```sh
 * deno run --allow-net=127.0.0.1 --allow-read=. --allow-write=. --allow-env --allow-sys examples/stores/nightly_report.ts --id a --port 7946
 * deno run --allow-net=127.0.0.1 --allow-read=. --allow-write=. --allow-env --allow-sys examples/stores/nightly_report.ts 7946 --id b # and c, d, e
 * ```
 *
 * @module
 */
import { writeFile } from "node:fs/promises";
import { createNode } from "@devts/devts";
import { coordination, type Lease } from "@devts/devts/coordination";
import { sqlite } from "@devts/devts/storage/sqlite";
import {
  type Arguments,
  NODE_OPTIONS,
  nodeArguments,
  type Usage,
  UsageError,
} from "../lib/arguments.ts";
import { interrupted, run } from "../lib/program.ts";

/** The nodes that vote. */
const VOTERS = ["a", "b", "c", "d", "e"];
/** Time after which another node takes over, in ms. */
const TTL = 3_000;
/** Interval between two reports, and time that one takes, in ms. */
const NIGHT = 3_000;
const WORK = 500;

const USAGE: Usage = {
  synopsis: "stores/nightly_report.ts [cluster port]",
  permissions:
    "--allow-net=127.0.0.1 --allow-read=. --allow-write=. --allow-env --allow-sys",
  about:
    "One of five processes with the ids a to e, of which one writes each report.",
  positional: 1,
  options: {
    ...NODE_OPTIONS,
    files: { value: "FOLDER", help: "folder for the files; . if left out" },
  },
};

const pause = (ms: number) =>
  new Promise((resolve) => setTimeout(resolve, Math.max(0, ms)));

async function main(args: Arguments): Promise<void> {
  const { options, listen, entries } = await nodeArguments(args);
  const { id = "" } = options;
  if (!VOTERS.includes(id)) throw new UsageError("--id is a, b, c, d or e");
  const files = args.values.get("files") ?? ".";
  const stop = interrupted();

  const node = createNode(options);
  const storage = sqlite(`${files}/votes-${id}.db`);
  const agreed = coordination({ voters: VOTERS, storage, ttl: TTL });
  const one = node.use("one", agreed);
  await node.listen(listen);
  await node.join(...entries);
  await one.ready;

  async function writeReport(due: number, { signal }: Lease): Promise<void> {
    const night = new Date(due).toISOString().slice(11, 19);
    console.log(`${id} begins the report of ${night}`);
    await pause(WORK);
    // It was stopped, and another process writes this report.
    if (signal.aborted) return;
    // If a process is killed right after this line, the next one replaces the file.
    await writeFile(`${files}/report-${due}.txt`, `by ${id}\n`);
    console.log(`${id} wrote the report of ${night}`);
  }
  async function everyNight(): Promise<void> {
    // All processes pass the planned time, however late they are.
    for (let due = Math.ceil(Date.now() / NIGHT) * NIGHT;; due += NIGHT) {
      await pause(due - Date.now());
      await one.once("report", (lease) => writeReport(due, lease), { due });
    }
  }
  await Promise.race([everyNight(), stop]);
  await node.close(); // leaves the cluster
}

if (import.meta.main) await run(USAGE, main);
