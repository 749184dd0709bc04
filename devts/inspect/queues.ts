/** What the live page shows of the queues of `jobs()`. */
import { type AnyQueue, queuesOf } from "../jobs/queues.ts";

/** Maximum number of failed jobs of a queue on the page. */
const MAX_FAILED = 10;
/** Time for an answer of the owner of a queue, in ms. */
const TIMEOUT = 1_000;

/** A queue on the page. */
export interface QueueView {
  readonly name: string;
  /**
   * Number of jobs in each state, and of all that have ended since the queue was loaded; `null` if its
   * owner does not answer.
   */
  readonly counts: { readonly [state: string]: number } | null;
  /** Some failed jobs. */
  readonly failed: readonly { readonly id: string; readonly error: string }[];
}

/** Returns the queues that a node uses. */
export function readQueues(
  node: { readonly cluster: string; readonly id: string },
): Promise<QueueView[]> {
  const queues = [...queuesOf(node)];
  return Promise.all(queues.map(async ([name, queue]) => {
    let timer: ReturnType<typeof setTimeout> | undefined;
    const silence = new Promise<null>((resolve) => {
      timer = setTimeout(resolve, TIMEOUT, null);
    });
    const answer = read(name, queue).catch(() => null);
    const view = await Promise.race([answer, silence]);
    clearTimeout(timer);
    return view ?? { name, counts: null, failed: [] };
  }));
}

async function read(name: string, queue: AnyQueue): Promise<QueueView> {
  const [states, ended] = await Promise.all([queue.counts(), queue.ended()]);
  const counts = { ...states, ended };
  const failed: QueueView["failed"][number][] = [];
  if (states["failed"]) {
    for await (const { id, error } of queue.list("failed")) {
      failed.push({ id, error });
      if (failed.length === MAX_FAILED) break;
    }
  }
  return { name, counts, failed };
}

/** Starts a failed job again. Resolves to false if there is none. */
export async function retryJob(
  node: { readonly cluster: string; readonly id: string },
  name: string,
  id: string,
): Promise<boolean> {
  return await queuesOf(node).get(name)?.retry(id) ?? false;
}
