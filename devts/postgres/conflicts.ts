/**
 * Repeats statements that PostgreSQL has rolled back for a conflict. Those are common where the default isolation is
 * `repeatable read` or `serializable`, which a single statement cannot lower. They have had no effect, and are no outage.
 */
import type { BackendContext } from "@devts/node/internal";
import { pause } from "@devts/routing/clock";
import { backoff } from "@devts/routing/internal";
import { codeOf } from "./failures.ts";

/** Shortest and longest pause before a retry, in ms. */
const MIN_PAUSE = 2;
const MAX_PAUSE = 50;

/** Returns true for the SQLSTATE of a serialization failure or a deadlock. */
export function isConflict(code: string): boolean {
  return code === "40001" || code === "40P01";
}

/** Waits before a retry. `attempt` counts from 0. Rejects if the signal aborts. */
export async function pauseAfterConflict(
  attempt: number,
  { clock, random }: Pick<BackendContext, "clock" | "random">,
  signal: AbortSignal,
): Promise<void> {
  const time = backoff(attempt, MIN_PAUSE, MAX_PAUSE) * (0.5 + random());
  await pause(clock, time, signal);
  signal.throwIfAborted();
}

/** Runs a statement until it ends without a conflict, or the signal aborts. */
export async function despiteConflicts<T>(
  run: () => Promise<T>,
  context: Pick<BackendContext, "clock" | "random">,
  signal: AbortSignal,
): Promise<T> {
  for (let attempt = 0;; attempt++) {
    try {
      return await run();
    } catch (error) {
      if (!isConflict(codeOf(error))) throw error;
    }
    await pauseAfterConflict(attempt, context, signal);
  }
}
