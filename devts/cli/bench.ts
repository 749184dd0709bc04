// deno-lint-ignore-file no-console -- writes for a person
/** Runs the command `bench`: announces the messages, sends them, and prints the results. */
import type { Node } from "@devts/node";
import type { NodeBench } from "../inspect/speed.ts";
import { inspectorOf } from "../inspect/cluster.ts";
import type { Arguments } from "./arguments.ts";
import { printJson, printTable, showProgress } from "./output.ts";

/** Highest values that the options accept. */
const MAX = { seconds: 60, size: 65_536, rate: 1_000_000 };

/**
 * Measures round trips to inspected nodes, and the events per second that they receive.
 *
 * @param ids The nodes; all if it is empty.
 */
export async function runBench(
  node: Node,
  ids: readonly string[],
  { isJson, number }: Arguments,
): Promise<void> {
  const seconds = number("seconds", 4, MAX.seconds);
  const size = number("size", 128, MAX.size);
  const rate = number("rate", 1_000, MAX.rate);
  const to = ids.length === 0 ? "all nodes that answer" : ids.join(", ");
  console.error(
    `Sends up to ${count(rate)} messages of ${
      count(size)
    } B per second to ${to}, for ${seconds} s.
Their name is "inspect/bench": in applications, only handlers of ">" and "*" get them.`,
  );
  const nodes = await inspectorOf(node).bench({
    ids,
    rate,
    size,
    seconds,
    progress: (part) => showProgress("measures", part),
  });
  showProgress("measures", 1);
  if (nodes.length === 0) {
    throw new Error(
      "No node answers: call `inspect(node)` of @devts/devts/inspect in their applications",
    );
  }
  const perSecond = nodes.reduce((sum, node) => sum + node.perSecond, 0);
  if (isJson) return printJson({ seconds, size, rate, perSecond, nodes });
  printTable(
    [
      ...["node", "round trip", "99 % within", "longest"],
      ...["events sent", "lost", "per second"],
    ],
    nodes.map(rowOf),
  );
  const bytes = count(perSecond * size / 1_000_000, 1);
  console.log(`Together: ${count(perSecond)} events/s, ${bytes} MB/s.`);
  if (perSecond > rate * 0.9 && rate < MAX.rate) {
    console.log(
      `This is the limit of the test, not of the cluster: --rate ${
        rate * 10
      } ` +
        "shows more, and takes as much from other work.",
    );
  }
}

function rowOf(
  { id, roundTrip, sent, received, perSecond }: NodeBench,
): string[] {
  const { median, p99, max } = roundTrip;
  return [
    id,
    ...[median, p99, max].map((ms) => `${ms.toFixed(2)} ms`),
    ...[sent, sent - received, perSecond].map((value) => count(value)),
  ];
}

function count(value: number, digits = 0): string {
  return value.toLocaleString("en", { maximumFractionDigits: digits });
}
