/**
 * A server with BullMQ, for `bench/apps/chaos.ts`: `chaos_bullmq.ts ID FOLDER PORT`, with the port of
 * Redis. The process `adder` only adds jobs.
 *
 * @module
 */
import process from "node:process";
// @ts-ignore -- installed when it is first needed
import { Queue, Worker } from "bullmq";
import { doJob, numbersOf } from "../../apps/chaos_log.ts";
import { serve } from "./role.ts";

const [, , id = "", folder = "", port = ""] = process.argv;
const connection = {
  host: "127.0.0.1",
  port: Number(port),
  maxRetriesPerRequest: null,
};
const queue = new Queue("jobs", { connection });
const options = { attempts: 3, backoff: { type: "exponential", delay: 1_000 } };

await serve({
  ready: async () => {
    await queue.waitUntilReady();
    if (id === "adder") return {};
    const worker = new Worker(
      "jobs",
      ({ data }: { readonly data: number }) => doJob(folder, id, data),
      { connection, concurrency: 10 },
    );
    worker.on("error", () => {});
    return {};
  },
  add: async (args) => {
    await Promise.all(
      numbersOf(args).map((n) =>
        queue.add("job", n, { ...options, jobId: `job-${n}` })
      ),
    );
    return {};
  },
  left: async () => {
    const { wait, active, delayed } = await queue.getJobCounts(
      ...["wait", "active", "delayed"],
    );
    return { left: wait + active + delayed };
  },
});
