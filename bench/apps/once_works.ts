/** The workloads of `bench:apps` whose handlers write SQL. Each checks that no row is missing or doubled. */
import { checkWrites, spread, timed } from "./servers.ts";
import type { Work } from "./work.ts";

/** Steps and batches, each with a transaction. */
export const ONCE_WORKS: readonly Work[] = [
  {
    ...writing("steps"),
    title: "workflow of 10 transactions, 64 at a time",
    warmUp: 900,
    size: 300,
  },
  {
    ...writing("batches"),
    title: "message, published and written to SQL in batches of 100",
    warmUp: 60_000,
    size: 30_000,
  },
];

function writing(verb: string): Omit<Work, "title" | "warmUp"> {
  return {
    name: `once-${verb}`,
    figure: "CPU",
    groups: ["postgres"],
    prepare({ servers }, stack) {
      stack.defer(() => checkWrites(servers));
      return Promise.resolve((count) =>
        timed(() => spread(servers, verb, count))
      );
    },
  };
}
