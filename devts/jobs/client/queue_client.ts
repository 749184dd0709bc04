/**
 * Calls the owner of a queue, which may run an older release during an upgrade. Such an owner would ignore the options
 * that it does not know. So each of them goes through a method that it lacks, and is refused with the cause.
 */
import type { Scope } from "@devts/node";
import type { Objects, Remote } from "@devts/node/objects";
import { CallGate } from "./call_gate.ts";
import { JobError, QUEUE_FULL } from "../errors.ts";
import type { QueueState } from "../messages.ts";
import type { QueueRules } from "../options.ts";
import type { Queue } from "../owner/queue.ts";
import { QUEUE_KEY } from "../rows.ts";
import { describeDifferences } from "../shared_options.ts";

const OUTDATED = "a node of devts 0.3.0 owns the queue";
const UPGRADE = "upgrade all nodes with a storage";

/** The connection of this node to the owner of its queue. */
export class QueueClient {
  /** The queue, for the methods that all versions have. */
  readonly queue: Remote<Queue>;
  readonly gate: CallGate;
  /** `true` if the queue was paused when this node last heard of it. */
  isPaused = false;
  readonly #scope: Pick<Scope, "logger" | "name">;
  readonly #queues: Objects<Queue>;
  readonly #rules: QueueRules;
  #owner: "unknown" | "current" | "outdated" = "unknown";
  /** Aborts the calls that would wait in vain for a method of an outdated owner. */
  #abort = new AbortController();
  /** The same for the methods that 0.4.0 lacks. It stays aborted while the owner is known to lack them. */
  #abortNewest = new AbortController();
  /** `true` if the owner is known to run 0.5.0 or later. */
  #isNewest = false;
  /** The last warning about the options of the owner; `null` if there was no cause. */
  #warned: string | null = null;
  #whyFull: Promise<string> | null = null;

  constructor(
    scope: Pick<Scope, "logger" | "name">,
    queues: Objects<Queue>,
    rules: QueueRules,
  ) {
    this.#scope = scope;
    this.#queues = queues;
    this.#rules = rules;
    this.queue = queues.get(QUEUE_KEY);
    this.gate = new CallGate(scope.name);
  }

  /** `true` if the owner is known to run 0.3.0. */
  get isOutdated(): boolean {
    return this.#owner === "outdated";
  }

  /** `true` if workers must take no jobs, as the owner may not enforce a rate limit or the pause. */
  get isHeld(): boolean {
    if (this.#rules.ratePerKey && !this.#isNewest) return true;
    return this.#owner !== "current" &&
      (this.isPaused || this.#rules.rate !== null);
  }

  /** Returns the queue with another time limit for calls, in ms. */
  within(timeout: number): Remote<Queue> {
    return this.#queues.get(QUEUE_KEY, { timeout });
  }

  /** Returns the queue for calls that end when a signal aborts. */
  until(signal: AbortSignal): Remote<Queue> {
    return this.#queues.get(QUEUE_KEY, { signal });
  }

  /** Notes what an owner has sent at the start of a watch. */
  follow(state: QueueState | null): void {
    const before = this.#owner;
    this.#owner = state ? "current" : "outdated";
    if (state) this.isPaused = state.isPaused;
    this.#isNewest = state?.release !== undefined;
    this.#checkOptions(state);
    if (!state?.release) this.#abortNewest.abort();
    else if (this.#abortNewest.signal.aborted) {
      this.#abortNewest = new AbortController();
    }
    if (state || before === "outdated") return;
    this.#abort.abort();
    this.#abort = new AbortController();
    if (this.isPaused || this.#rules.rate) {
      const rule = this.isPaused ? "its pause" : "its rate";
      this.#scope.logger.warn(
        `${OUTDATED}, and does not enforce ${rule}, so the workers of this node take no jobs: ${UPGRADE}`,
      );
    } else {
      this.#scope.logger[before === "current" ? "warn" : "info"](
        `${OUTDATED}, and does not enforce a pause, \`overlap\`, or the attempts, backoff and runTimeout of single jobs: ${UPGRADE}`,
      );
    }
  }

  /** Warns if the owner does not enforce the options of this node. */
  #checkOptions(state: QueueState | null): void {
    const warning = state?.options
      ? describeDifferences(this.#rules, state.options)
      : this.#rules.ratePerKey &&
        `a node of devts 0.4.0 or earlier owns the queue, and does not enforce its ratePerKey, so the workers of this node take no jobs: ${UPGRADE}`;
    if (warning && warning !== this.#warned) this.#scope.logger.warn(warning);
    this.#warned = warning;
  }

  /**
   * Calls a method that 0.3.0 lacks.
   *
   * @param what Starts the message of the error.
   * @param fallback Does the same with the methods of 0.3.0.
   * @throws {JobError} If the owner is outdated, and there is no fallback.
   */
  async call<T>(
    what: string,
    use: (queue: Remote<Queue>) => Promise<T>,
    fallback?: () => Promise<T>,
  ): Promise<T> {
    for (;;) {
      if (this.isOutdated) {
        if (fallback) return await fallback();
        // The owner may just have changed.
        const { isProbe } = await this.queue.counts(true);
        if (!isProbe) throw this.#refusal(what);
        this.#owner = "current";
      }
      const { signal } = this.#abort;
      try {
        return await use(this.#queues.get(QUEUE_KEY, { signal }));
      } catch (error) {
        if (!signal.aborted || error !== signal.reason) throw error;
      }
    }
  }

  /** Calls a method that 0.4.0 lacks, or `fallback` if the owner is that old. */
  async callNewest<T>(
    use: (queue: Remote<Queue>) => Promise<T>,
    fallback: () => Promise<T>,
  ): Promise<T> {
    const { signal } = this.#abortNewest;
    try {
      signal.throwIfAborted();
      return await use(this.#queues.get(QUEUE_KEY, { signal }));
    } catch (error) {
      if (!signal.aborted || error !== signal.reason) throw error;
      return await fallback();
    }
  }

  /** Says why the queue has refused a job, and what to do. Refusals of the same time share one call. */
  whyFull(): Promise<string> {
    return this.#whyFull ??= this.callNewest(
      (queue) => queue.whyFull(),
      () => Promise.resolve(QUEUE_FULL),
    ).catch(() => QUEUE_FULL).finally(() => this.#whyFull = null);
  }

  /** Returns the error for what an outdated owner cannot do. */
  #refusal(what: string): JobError {
    return new JobError(
      this.#scope.name,
      `${what}${OUTDATED}, and cannot do this; ${UPGRADE}`,
    );
  }
}
