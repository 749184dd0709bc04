/** The workloads of `bench:apps` that use a topic, a stream of another system, or a table. */
import {
  askAll,
  checkWrites,
  meanOfMedians,
  spread,
  timed,
} from "./servers.ts";
import type { Work } from "./work.ts";

/** Number of messages that are published together. */
export const BATCH = 100;
/** Number of messages that a turn reads. */
const STORED = 60_000;

/** Single messages with and without a key, batches, and reads. */
export const TOPIC_WORKS: readonly Work[] = [
  { ...many("topic", "with a key", "publish"), groups: ["postgres", "topics"] },
  many("topic-keyless", "without a key", "keyless"),
  lone("topic-latency", "with a key", 1),
  lone("topic-keyless-latency", "without a key", 0),
  {
    name: "topic-batches",
    title: `message in batches of ${BATCH}`,
    figure: "CPU",
    groups: ["topics"],
    warmUp: 60_000,
    size: 30_000,
    prepare({ servers }, stack) {
      stack.defer(() => checkWrites(servers));
      return Promise.resolve((count) =>
        timed(() => spread(servers, "batches", count, { size: BATCH }, 1))
      );
    },
  },
  read("consume", "message, consumed", STORED),
  read("replay", "message, replayed", 3 * STORED),
];

function many(name: string, kind: string, verb: string): Work {
  return {
    name,
    title: `message ${kind}, 64 publishers`,
    figure: "CPU",
    groups: ["postgres"],
    warmUp: 24_000,
    prepare({ servers }, stack) {
      stack.defer(() => checkWrites(servers));
      return Promise.resolve((count) =>
        timed(() => spread(servers, verb, count))
      );
    },
  };
}

function lone(name: string, kind: string, keys: 0 | 1): Work {
  return {
    name,
    title: `message ${kind}, one publisher`,
    figure: "latency",
    groups: ["postgres"],
    warmUp: 3_000,
    pace: 600,
    prepare({ servers }, stack) {
      stack.defer(() => checkWrites(servers));
      return Promise.resolve((count) =>
        meanOfMedians(servers, "time", {
          count: Math.ceil(count / servers.length),
          callers: 1,
          keys,
        })
      );
    },
  };
}

/** Returns a workload that reads the same messages in each turn. The client checks them. */
function read(name: "consume" | "replay", title: string, warmUp: number): Work {
  return {
    name,
    title,
    figure: "CPU",
    groups: ["topics"],
    warmUp,
    size: STORED,
    async prepare({ servers }) {
      await askAll(servers, "mark");
      await spread(servers, "batches", STORED, { size: BATCH }, 1);
      return (count) => timed(() => askAll(servers, name, { count }));
    },
  };
}
