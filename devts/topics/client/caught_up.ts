/** Waits until a consumer has handled all that was published before. */
import type { Scope } from "@devts/node";
import type { Objects } from "@devts/node/objects";
import { pause } from "@devts/routing/clock";
import { TOPIC_FULL, TopicError } from "../errors.ts";
import { HEAD, type Progress } from "../messages.ts";
import type { Head } from "../owner/head.ts";
import type { TopicOutbox } from "./topic_outbox.ts";

/** The first and the longest pause between two questions to the owner, in ms. A call that waited there would delay a handoff. */
const PAUSE = { first: 1, longest: 100 };

/** The dependencies of {@linkcode caughtUp}. */
export interface CaughtUpContext {
  readonly scope: Pick<Scope, "clock" | "signal">;
  readonly objects: Objects<Head>;
  readonly outbox: TopicOutbox | null;
  /** Returns true if a worker on this node is about to create the consumer, or has it. */
  hasWorker(): boolean;
}

/** `what` starts the message of an error. */
export async function caughtUp(
  { scope, objects, outbox, hasWorker }: CaughtUpContext,
  what: string,
  consumer: string,
  signal: AbortSignal | undefined,
): Promise<void> {
  signal?.throwIfAborted();
  if (outbox && !await outbox.flush()) {
    throw new TopicError(
      "full",
      `${what}messages wait in the outbox of the topic, as ${TOPIC_FULL}`,
    );
  }
  const head = objects.get(HEAD, signal ? { signal } : {});
  let end: number | null = null;
  for (let time = PAUSE.first;; time = Math.min(2 * time, PAUSE.longest)) {
    const progress: Progress | null = await head.progress(consumer, end);
    if (!progress && !hasWorker()) {
      throw new TopicError("consumer", `${what}there is no such consumer`);
    }
    if (progress?.isDone && progress.failed) {
      const { position, error } = progress.failed;
      throw new TopicError(
        "failed",
        `${what}it has handled all but its dead letters; retry or discard these. Message ${position} has failed: ${error}`,
      );
    }
    if (progress?.isDone) return;
    end = progress?.end ?? end;
    await pause(scope.clock, time, signal ?? scope.signal);
    signal?.throwIfAborted();
  }
}
