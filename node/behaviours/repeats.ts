/**
 * Logs and counts the attempts that end without an outcome, so that their job, message, step or alarm runs again.
 * For a user, each can be a second mail or a second charge. A crash interrupts thousands alike, so only the first of a
 * minute get lines of their own.
 */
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

/** The interrupted attempts of one feature that this node has learned of. */
export class Repeats {
  readonly counts: Record<RepeatReason, number> = {
    exit: 0,
    lease: 0,
    shutdown: 0,
    failover: 0,
  };
  readonly #scope: RepeatScope;
  readonly #limiter: LogLimiter;
  readonly #level: "warn" | "info";

  constructor(scope: RepeatScope, level: "warn" | "info" = "warn") {
    const all = repeatsOf(scope);
    this.#scope = scope;
    this.#level = level;
    this.#limiter = new LogLimiter(scope.clock, MAX_LINES, WINDOW);
    all.add(this);
    scope.defer(() => void all.delete(this));
  }

  /** The name of the feature. */
  get name(): string {
    return this.#scope.name;
  }

  /** Notes an attempt. `title` names its item, such as `the job "a"`. One that has stopped by design is no warning. */
  add(title: string, reason: RepeatReason, isPlanned = false): void {
    this.counts[reason]++;
    const omitted = this.#limiter.pass();
    if (omitted === null) return;
    const more = omitted === 0 ? "" : ` (and ${omitted} more before it)`;
    this.#scope.logger[isPlanned ? "info" : this.#level](
      `${title} may run again, as ${REASONS[reason]}${more}`,
    );
  }
}

/** Returns those of all features of the node of a scope. */
export const repeatsOf: (scope: object) => Set<Repeats> = perNode(() =>
  new Set()
);
