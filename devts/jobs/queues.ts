/** The queues of this process, so that the dashboard, the metrics and telemetry find them. */
import type { AttemptMetrics } from "./metrics.ts";
import type { JobContext, QueueStats } from "./types.ts";

/** A failed job, as the dashboard shows it. */
interface FailedJob {
  readonly id: string;
  readonly error: string;
}

/** Carries a trace from `add` to the handler of the job. */
export interface JobTracer {
  /** Returns the trace context of the caller of `add`. One above 1,000 characters is dropped. */
  inject(): string | undefined;
  /** Calls a handler within the trace context that was stored with its job, if any. */
  run(
    trace: string | undefined,
    job: JobContext,
    handle: () => unknown,
  ): unknown;
}

/** A queue, whatever its jobs are. */
export interface AnyQueue {
  readonly metrics: AttemptMetrics;
  tracer: JobTracer | null;
  stats(): Promise<QueueStats>;
  counts(): Promise<Readonly<Record<string, number>>>;
  ended(): Promise<number>;
  list(state: "failed"): AsyncIterable<FailedJob>;
  retry(id: string): Promise<boolean>;
}

const queues = new Map<string, Map<string, AnyQueue>>();

/** Adds the queue of a node. Dispose the result to remove it. */
export function addQueue(
  cluster: string,
  node: string,
  name: string,
  queue: AnyQueue,
): Disposable {
  const key = JSON.stringify([cluster, node]);
  const own = queues.get(key) ?? new Map();
  queues.set(key, own.set(name, queue));
  return {
    [Symbol.dispose]() {
      if (own.get(name) === queue) own.delete(name);
      if (own.size === 0 && queues.get(key) === own) queues.delete(key);
    },
  };
}

/** Returns the queues of a node by name. */
export function queuesOf(
  { cluster, id }: { readonly cluster: string; readonly id: string },
): ReadonlyMap<string, AnyQueue> {
  return queues.get(JSON.stringify([cluster, id])) ?? new Map();
}
