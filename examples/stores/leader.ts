/**
 * A leader among three processes. One of them writes the bills to a database. If it is killed or
 * stopped, another one takes over, and the database refuses what the former leader still writes.
 *
 * ```sh
 * deno run --allow-net=127.0.0.1 --allow-read=. --allow-write=. --allow-env --allow-sys examples/stores/leader.ts --id a --port 7946
 * deno run --allow-net=127.0.0.1 --allow-read=. --allow-write=. --allow-env --allow-sys examples/stores/leader.ts 7946 --id b
 * deno run --allow-net=127.0.0.1 --allow-read=. --allow-write=. --allow-env --allow-sys examples/stores/leader.ts 7946 --id c
 * ```
 *
 * With `DATABASE_URL`, PostgreSQL decides in place of the three, and they find each other there.
 *
 * @module
 */
import { DatabaseSync } from "node:sqlite";
import { createNode } from "@devts/devts";
import { coordination, type Lease } from "@devts/devts/coordination";
import {
  type Arguments,
  NODE_OPTIONS,
  nodeArguments,
  type Usage,
  UsageError,
} from "../lib/arguments.ts";
import { nodeStorage } from "../lib/data.ts";
import { interrupted, run } from "../lib/program.ts";

/** The nodes that vote. */
const VOTERS = ["a", "b", "c"];
/** Time after which another node takes over, in ms. */
const TTL = 3_000;
/** Interval between two bills, in ms. */
const INTERVAL = 200;

const USAGE: Usage = {
  synopsis: "stores/leader.ts [cluster port]",
  permissions:
    "--allow-net=127.0.0.1 --allow-read=. --allow-write=. --allow-env --allow-sys",
  about:
    "One of three processes with the ids a, b and c, of which one writes the bills.",
  positional: 1,
  options: {
    ...NODE_OPTIONS,
    files: { value: "FOLDER", help: "folder for the files; . if left out" },
  },
};

async function main(args: Arguments): Promise<void> {
  const { options, listen, entries } = await nodeArguments(args);
  const { id = "" } = options;
  if (!VOTERS.includes(id)) throw new UsageError("--id is a, b or c");
  const files = args.values.get("files") ?? ".";
  const stop = interrupted();

  const database = new DatabaseSync(`${files}/bills.db`, { timeout: 5_000 });
  database.exec(`
    CREATE TABLE IF NOT EXISTS leader (id INTEGER PRIMARY KEY, token INTEGER);
    CREATE TABLE IF NOT EXISTS bills (number INTEGER PRIMARY KEY, sender TEXT);
    INSERT OR IGNORE INTO leader VALUES (1, 0);
  `);
  /** Changes the database in a transaction. Does nothing if a later leader has done so before. */
  function write(token: number, change = () => {}): boolean {
    database.exec("BEGIN IMMEDIATE");
    const { changes } = database
      .prepare("UPDATE leader SET token = ?1 WHERE token <= ?1").run(token);
    if (changes === 1) change();
    database.exec("COMMIT");
    return changes === 1;
  }

  async function sendBills({ signal, token }: Lease): Promise<void> {
    // From now on, the database refuses the former leader.
    write(token);
    const last = database.prepare("SELECT max(number) AS number FROM bills");
    const insert = database.prepare("INSERT INTO bills VALUES (?, ?)");
    let number = Number(last.get()?.["number"]);
    console.log(`${id} leads after bill ${number}`);
    while (!signal.aborted) {
      if (write(token, () => void insert.run(++number, id))) {
        console.log(`${id} wrote bill ${number}`);
      }
      await new Promise((resolve) => setTimeout(resolve, INTERVAL));
    }
    console.log(`${id} leads no more`);
  }

  const data = nodeStorage(`${files}/votes-${id}.db`, VOTERS);
  const node = createNode({ ...options, ...data });
  const one = node.use("one", coordination({ ttl: TTL }));
  const leading = node.start({ listen, join: entries })
    .then(() => one.lead("billing", sendBills));
  await Promise.race([leading, stop]);
  await node.close(); // leaves the cluster
  database.close();
}

if (import.meta.main) await run(USAGE, main);
