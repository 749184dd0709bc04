/**
 * The schedules in the code of this process. The owner of the queue applies those that its definition declares.
 *
 * One of `schedule()` keeps adding jobs after a deploy has deleted that call, so the log warns of it. Those that an
 * application sets for its users are no mistake: only one that two servers have set at their start should be set by
 * each later server that sets any.
 */
import type { Scope } from "@devts/node";
import { quoted } from "@devts/node/internal";
import type { Schedule } from "./rows.ts";

/** Time after the creation of a queue in which a server sets the schedules of its code, in ms. */
export const START = 60_000;
/** Maximum number of names that a node remembers. A queue has no more schedules. */
const MAX_NAMES = 1_000;

/** The schedules of a queue that this process has set. */
export class LocalSchedules {
  readonly declared: ReadonlyMap<string, Schedule> | null;
  readonly atStart = new Map<string, Schedule>();
  /** Time at which this process has created the queue, in ms since 1970. */
  readonly created: number;
  /** `true` once this process has had a worker of the queue. */
  hasWorked = false;
  readonly #scope: Pick<Scope, "logger" | "name" | "wallClock">;
  /** Their names, and those that the log has warned of. */
  readonly #known = new Set<string>();
  #hasDeclared = false;

  constructor(
    scope: Pick<Scope, "logger" | "name" | "wallClock">,
    declared: LocalSchedules["declared"] = null,
  ) {
    this.declared = declared;
    this.#scope = scope;
    this.created = scope.wallClock();
  }

  /** Notes that this process sets a schedule. Returns true if it first does so at its start. */
  add(name: string, schedule?: Schedule): boolean {
    const isAtStart = !this.#known.has(name) &&
      this.#scope.wallClock() < this.created + START;
    if (this.#known.size < MAX_NAMES) this.#known.add(name);
    const isKept = isAtStart && this.#known.has(name) || this.atStart.has(name);
    if (schedule && isKept && this.declared) this.atStart.set(name, schedule);
    this.#hasDeclared ||= isAtStart;
    return isAtStart;
  }

  /** Is called when a schedule adds a job that two servers have set at their start. */
  check(name: string, declaredAt: number): void {
    // A script may set the schedules, or a later deploy may have added this one.
    if (!this.#hasDeclared || declaredAt >= this.created) return;
    const { logger, wallClock, name: queue } = this.#scope;
    const isKnown = this.#known.has(name) || this.#known.size >= MAX_NAMES;
    if (isKnown || wallClock() < this.created + START) return;
    this.#known.add(name);
    logger.warn(
      `the schedule ${
        quoted(name)
      } of "${queue}" still adds jobs. Earlier servers have set it at their start, but this one has not. If it was deleted or renamed in the code, call unschedule(${
        quoted(name)
      })`,
    );
  }
}
