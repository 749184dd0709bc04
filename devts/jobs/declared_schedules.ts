/**
 * Finds schedules that a deploy has deleted or renamed in the code. They are stored, so they keep adding jobs. Those that
 * an application sets for its users are no mistake: only one that a server has set at its start should be set by all.
 */
import type { Scope } from "@devts/node";
import { quoted } from "@devts/node/internal";

/** Time after the creation of a queue in which a server sets the schedules of its code, in ms. */
const START = 60_000;
/** Maximum number of names that a node remembers. A queue has no more schedules. */
const MAX_NAMES = 1_000;

/** The schedules of a queue that this process has set. */
export class DeclaredSchedules {
  readonly #scope: Pick<Scope, "logger" | "name" | "wallClock">;
  readonly #started: number;
  /** Their names, and those that the log has warned of. */
  readonly #known = new Set<string>();

  constructor(scope: Pick<Scope, "logger" | "name" | "wallClock">) {
    this.#scope = scope;
    this.#started = scope.wallClock() + START;
  }

  /** Notes that this process sets a schedule. Returns true if it does so at its start. */
  add(name: string): boolean {
    if (this.#known.size < MAX_NAMES) this.#known.add(name);
    return this.#scope.wallClock() < this.#started;
  }

  /** Is called when a schedule that a server has set at its start adds a job. */
  check(name: string): void {
    const { logger, wallClock, name: queue } = this.#scope;
    const isKnown = this.#known.has(name) || this.#known.size >= MAX_NAMES;
    if (isKnown || wallClock() < this.#started) return;
    this.#known.add(name);
    logger.warn(
      `the schedule ${
        quoted(name)
      } of "${queue}" still adds jobs. An earlier server has set it at its start, but this one has not. If it was deleted or renamed in the code, call unschedule(${
        quoted(name)
      })`,
    );
  }
}
