/**
 * A shop that sells 100 tickets at three counters, and never one twice. Each counter is a process
 * that may be killed and started again.
 *
 * ```sh
 * deno run --allow-net=127.0.0.1 --allow-read=. --allow-write=. --allow-env --allow-sys examples/stores/tickets.ts --id a --port 7946
 * deno run --allow-net=127.0.0.1 --allow-read=. --allow-write=. --allow-env --allow-sys examples/stores/tickets.ts 7946 --id b
 * deno run --allow-net=127.0.0.1 --allow-read=. --allow-write=. --allow-env --allow-sys examples/stores/tickets.ts 7946 --id c
 * ```
 *
 * With `DATABASE_URL`, PostgreSQL decides in place of the three, and they find each other there.
 *
 * @module
 */
import { createNode } from "@devts/devts";
import {
  type Coordination,
  coordination,
  CoordinationError,
} from "@devts/devts/coordination";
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
const TICKETS = 100;
/** Interval between two customers at a counter, in ms. */
const INTERVAL = 50;

const USAGE: Usage = {
  synopsis: "stores/tickets.ts [cluster port]",
  permissions:
    "--allow-net=127.0.0.1 --allow-read=. --allow-write=. --allow-env --allow-sys",
  about: "One of three counters with the ids a, b and c that sell 100 tickets.",
  positional: 1,
  options: {
    ...NODE_OPTIONS,
    files: { value: "FOLDER", help: "folder for the votes; . if left out" },
  },
};

/**
 * Sells a ticket. Resolves to its number, or to `null` if there is none left. The list names the
 * order of each ticket, so an order that is repeated gets the same ticket.
 */
async function sell(one: Coordination, order: string): Promise<number | null> {
  for (;;) {
    try {
      const sold = await one.update<string[]>(
        "sold",
        (sold = []) =>
          sold.includes(order) || sold.length >= TICKETS
            ? sold
            : [...sold, order],
      );
      return sold.includes(order) ? sold.indexOf(order) + 1 : null;
    } catch (error) {
      const isTemporary = error instanceof CoordinationError &&
        ["unreachable", "unsure"].includes(error.reason);
      if (!isTemporary) throw error;
    }
  }
}

async function main(args: Arguments): Promise<void> {
  const { options, listen, entries } = await nodeArguments(args);
  const { id = "" } = options;
  if (!VOTERS.includes(id)) throw new UsageError("--id is a, b or c");
  const stop = interrupted();

  const files = args.values.get("files") ?? ".";
  const data = nodeStorage(`${files}/votes-${id}.db`, VOTERS);
  const node = createNode({ ...options, ...data });
  const one = node.use("one", coordination());

  async function serve(): Promise<void> {
    await node.start({ listen, join: entries });
    for (let customer = 1;; customer++) {
      const ticket = await sell(one, `${id}${customer}`);
      if (ticket === null) break;
      console.log(`${id}${customer} has ticket ${ticket}`);
      await new Promise((resolve) => setTimeout(resolve, INTERVAL));
    }
    console.log("sold out");
    // The other counters still need its vote.
    await stop;
  }
  await Promise.race([serve(), stop]);
  await node.close(); // leaves the cluster
}

if (import.meta.main) await run(USAGE, main);
