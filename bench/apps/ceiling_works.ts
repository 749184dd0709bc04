/** The workloads of `bench:apps` that find the highest rate of one object, one queue and one topic. */
import { pause } from "../harness/serve.ts";
import { singleJobs } from "./job_works.ts";
import { askAll, call, checkWrites, spread, timed } from "./servers.ts";
import { BATCH } from "./topic_works.ts";
import type { Work } from "./work.ts";

const CEILING = { figure: "rate", groups: ["ceilings"] } as const;
const CALLERS = 256;
/** Number of messages in a turn: whole batches for each server. */
const MESSAGES = 30_000;
/** Number of callers that publish batches. */
const PUBLISHERS = 12;
/** Time for the consumers to handle the messages of a turn, in ms. */
const PATIENCE = 120_000;

/** One object, one queue, and one topic without and with consumers. */
export const CEILING_WORKS: readonly Work[] = [
  {
    ...CEILING,
    name: "one-object",
    title: `write to one object, ${CALLERS} callers`,
    warmUp: 30_000,
    prepare({ servers }, stack) {
      stack.defer(() => checkWrites(servers));
      return Promise.resolve((count) =>
        timed(() => call(servers, "one key", count, CALLERS))
      );
    },
  },
  {
    ...CEILING,
    name: "one-queue",
    title: `job of one queue, ${CALLERS} callers`,
    warmUp: 18_000,
    prepare: ({ servers }, stack) =>
      singleJobs(servers, stack, "jobs", CALLERS),
  },
  topic("one-topic", `message of one topic, batches of ${BATCH}`, false),
  topic("one-topic-consumed", "the same, handled by three consumers", true),
];

/** With `isConsumed`, each server has a consumer of its own, and a turn lasts until each has handled all messages. */
function topic(name: string, title: string, isConsumed: boolean): Work {
  return {
    ...CEILING,
    name,
    title,
    warmUp: 2 * MESSAGES,
    size: MESSAGES,
    async prepare({ servers }, stack) {
      stack.defer(() => checkWrites(servers));
      const consumers = isConsumed ? servers : [];
      for (const [i, server] of consumers.entries()) {
        await server.ask("follow", { name: `consumer ${i}` });
      }
      let total = 0;
      return (count) =>
        timed(async () => {
          total += count;
          await spread(servers, "batches", count, { size: BATCH }, PUBLISHERS);
          for (const end = performance.now() + PATIENCE;; await pause(10)) {
            const counts = (await askAll(consumers, "handled")).map((answer) =>
              answer.number("count")
            );
            if (counts.every((handled) => handled === total)) return;
            if (Math.max(...counts) > total || performance.now() > end) {
              throw new Error(
                `The consumers have handled ${
                  counts.join(", ")
                } of ${total} messages`,
              );
            }
          }
        });
    },
  };
}
