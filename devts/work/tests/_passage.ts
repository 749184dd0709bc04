/** Passes what a function returns or throws through a step, the replay of that step, and a job. */
import { createNode } from "@devts/devts";
import { memoryStorage } from "@devts/devts/storage";
import { memory } from "@devts/devts/transport/memory";
import type { Codec } from "@devts/protocol";
import { Log } from "../../../node/tests/_support.ts";
import { JobError, jobs } from "../../jobs/mod.ts";
import { workflow } from "../../workflows/mod.ts";

/** The options of {@linkcode passed}. */
interface PassageOptions {
  readonly codec?: Codec;
  readonly logger?: Log;
}

/** Returns the three copies of a result or an error. Rejects if the run or the job fails for another reason. */
export async function passed(
  work: () => unknown,
  options: PassageOptions = {},
): Promise<unknown[]> {
  const storage = memoryStorage();
  const seen: unknown[] = [];
  const { promise: hasSeen, resolve } = Promise.withResolvers<void>();
  const start = async () => {
    const node = createNode({
      logger: new Log(),
      ...options,
      cluster: "test",
      id: "a",
      storage,
      transport: memory(),
    });
    const runs = node.use(
      "runs",
      workflow(async (step): Promise<void> => {
        seen.push(await step.do("work", work).catch((error: unknown) => error));
        await step.do("seen", () => resolve());
        await step.waitFor("restart");
      }, { attempts: 1 }),
    );
    const queue = node.use("queue", jobs<null, unknown>({ attempts: 1 }));
    await node.start();
    return { runs, queue, [Symbol.asyncDispose]: () => node.close() };
  };
  {
    await using first = await start();
    await first.runs.start(undefined, { id: "run" });
    await Promise.race([hasSeen, first.runs.result("run")]);
    // Its commit includes the result.
    await first.runs.send("run", "other");
  }
  await using second = await start();
  await second.runs.send("run", "restart");
  await second.runs.result("run");
  second.queue.work(work);
  const ofJob = await second.queue.result(await second.queue.add(null)).catch(
    (error: unknown) => {
      if (error instanceof JobError && error.cause) return error.cause;
      throw error;
    },
  );
  if (seen.length < 2) throw new Error("The run was not replayed");
  return [seen[0], seen.at(-1), ofJob];
}
