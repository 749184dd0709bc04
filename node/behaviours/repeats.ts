/**
 * Logs and counts the attempts that end without an outcome, so that their job, message, step or alarm runs again.
 * For a user, each can be a second mail or a second charge. A crash interrupts thousands alike, so only the first of a
 * minute get lines of their own.
 */
import { setBounded } from "../common/bounded.ts";
import { LogLimiter } from "../common/log_limiter.ts";
import type { Scope } from "./scope.ts";
import { perNode } from "./scope_internals.ts";

/** Number of lines of a feature in a window, and the length of that, in ms. */
const MAX_LINES = 5;
const WINDOW = 60_000;

/** What the log says for each reason. */
const REASONS = {
  exit: "its process has exited",
  lease: "its process was silent for its whole lease",
  shutdown: "its server shut down before it ended",
  failover: "its owner has changed",
} as const;

/** Why an attempt has no outcome. */
export type RepeatReason = keyof typeof REASONS;

type RepeatScope = Pick<Scope, "name" | "clock" | "logger" | "defer">;

/** Maximum number of handlers of a feature that are known to use `once`. Repeats of others stay warnings. */
const MAX_HANDLERS = 256;
const handlersWithOnce = new WeakMap<object, Map<string, true>>();

/** Notes that a handler uses `once` on this node. `handler` names a consumer or a step, and is empty for a queue. */
export function noteOnce(scope: object, handler: string): void {
  const handlers = handlersWithOnce.get(scope) ?? new Map<string, true>();
  if (handlers.has(handler)) return;
  handlersWithOnce.set(scope, handlers);
  setBounded(handlers, handler, true, MAX_HANDLERS);
}

/** The interrupted attempts of one feature that this node has learned of. */
export class Repeats {
  readonly counts: Record<RepeatReason, number> = {
    exit: 0,
    lease: 0,
    shutdown: 0,
    failover: 0,
  };
  readonly #scope: RepeatScope;
  /** Harmless repeats must not use up the lines of the others. */
  readonly #limiters: Readonly<Record<"info" | "warn", LogLimiter>>;

  constructor(scope: RepeatScope) {
    const all = repeatsOf(scope);
    this.#scope = scope;
    this.#limiters = {
      info: new LogLimiter(scope.clock, MAX_LINES, WINDOW),
      warn: new LogLimiter(scope.clock, MAX_LINES, WINDOW),
    };
    all.add(this);
    scope.defer(() => void all.delete(this));
  }

  /** The name of the feature. */
  get name(): string {
    return this.#scope.name;
  }

  /**
   * Notes an attempt. `title` names its item, such as `the job "a"`. It is no warning if the attempt has stopped by
   * design, or if its handler uses `once`.
   */
  add(
    title: string,
    reason: RepeatReason,
    { isPlanned = false, handler = "" }: {
      readonly isPlanned?: boolean;
      readonly handler?: string;
    } = {},
  ): void {
    const isHarmless = isPlanned ||
      handlersWithOnce.get(this.#scope)?.has(handler);
    const level = isHarmless ? "info" : "warn";
    this.counts[reason]++;
    const omitted = this.#limiters[level].pass();
    if (omitted === null) return;
    const more = omitted === 0 ? "" : ` (and ${omitted} more before it)`;
    this.#scope.logger[level](
      `${title} may run again, as ${REASONS[reason]}${more}`,
    );
  }
}

/** Returns those of all features of the node of a scope. */
export const repeatsOf: (scope: object) => Set<Repeats> = perNode(() =>
  new Set()
);
