/** One run of a job: calls the handler, and returns how it has ended. */
import type { Scope } from "@devts/node";
import { describeThrown } from "@devts/node/internal";
import type { OpenResults } from "./open_results.ts";
import type { Payloads } from "./payloads.ts";
import type { End, Task } from "./rows.ts";
import type { JobContext } from "./types.ts";

/** Maximum length of the progress of a job, in bytes. */
const MAX_PROGRESS = 500;
/** Maximum length of the text of an error, in characters. */
export const MAX_ERROR = 1_000;

/** Does a job. The worker has checked its type. */
export type AnyHandler = (data: never, context: JobContext) => unknown;

/** Parts of the node and of the worker that a {@linkcode Run} uses. */
export interface RunContext {
  readonly scope: Scope;
  readonly payloads: Payloads;
  readonly handler: AnyHandler;
  /** Was created when the program passed the handler. Its stack has the line. */
  readonly handlerSite: Error;
  readonly openResults: OpenResults;
  /** Number of runs after which a job whose handler throws has failed. */
  readonly attempts: number;
}

/** Calls a handler. The stacks of its errors are shown up to this function. */
function callHandler(
  handler: AnyHandler,
  data: never,
  context: JobContext,
): unknown {
  return handler(data, context);
}

/** A run of a job. */
export class Run {
  readonly task: Task;
  /** The last report of the handler. */
  progress: Uint8Array | null = null;
  readonly #abort = new AbortController();

  constructor(task: Task) {
    this.task = task;
  }

  /** Aborts the signal of the handler. From now on, only a result counts: see {@linkcode JobContext.signal}. */
  stop(reason: string): void {
    this.#abort.abort(new Error(reason));
  }

  /**
   * Resolves to the end of the run, or to `null` if it was stopped without a result. The end may be that of
   * an earlier run, which the queue does not know.
   */
  async do(parts: RunContext): Promise<End | null> {
    const { payloads, handler, scope, openResults } = parts;
    const { id, key, attempt, data, added } = this.task;
    const { signal } = this.#abort;
    let usesSignal = false;
    const context: JobContext = {
      id,
      key,
      attempt,
      get signal() {
        usesSignal = true;
        return signal;
      },
      progress: (value) => {
        const what = `The progress of the job "${id}"`;
        this.progress = payloads.encode(value, what, MAX_PROGRESS);
      },
    };
    let result: unknown;
    try {
      const known = this.task.isRepeated && await openResults.find(this.task);
      if (known) return known;
      signal.throwIfAborted();
      const value = payloads.decode(data) as never;
      result = await callHandler(handler, value, context);
    } catch (error) {
      if (signal.aborted) return null;
      const text = describeThrown(error);
      const failed = attempt < parts.attempts ? "" : "has failed: it ";
      scope.logger.warn(
        `the job "${id}" ${failed}threw in run ${attempt}: ${text}`,
      );
      return this.#failure(text, false);
    }
    // It may have stopped early.
    if (usesSignal && signal.aborted && result === undefined) return null;
    try {
      return { id, added, result: payloads.encode(result, "its result") };
    } catch (error) {
      const why = error instanceof Error ? error.message : String(error);
      const advice = error instanceof TypeError
        ? "; return data or nothing"
        : "";
      const text = `it has run, but ${why}${advice}`;
      const site = describeThrown(parts.handlerSite);
      scope.logger.warn(`the job "${id}" has failed: ${text}; ${site}`);
      return this.#failure(text, true);
    }
  }

  #failure(text: string, hasReturned: boolean): End {
    const { id, added, attempt } = this.task;
    const error = text.slice(0, MAX_ERROR);
    return { id, added, attempt, error, hasReturned };
  }
}
