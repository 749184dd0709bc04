/** Logs a problem that outlasts a restart of a server, such as a missing replica, and logs its end. */
import type { Scope } from "./scope.ts";

/** Time after which a problem is logged, and the interval at which that is repeated, in ms. */
const DELAY = 30_000;
const REPEAT = 600_000;

type ProblemScope = Pick<Scope, "clock" | "logger" | "signal">;

/** A problem that may exist now. */
export class LastingProblem {
  readonly #scope: ProblemScope;
  #description: string | null = null;
  #isLogged = false;
  #cancel: (() => void) | null = null;

  constructor(scope: ProblemScope) {
    this.#scope = scope;
    scope.signal.addEventListener("abort", () => this.#cancel?.());
  }

  /** Sets the present description of the problem, or `null` if there is none. */
  set(description: string | null): void {
    const { clock, logger, signal } = this.#scope;
    if (signal.aborted) return;
    if (description !== null) {
      this.#cancel ??= clock.after(DELAY, () => this.#log());
    } else {
      if (this.#isLogged) logger.info(`resolved: ${this.#description}`);
      this.#cancel?.();
      this.#cancel = null;
      this.#isLogged = false;
    }
    this.#description = description;
  }

  #log(): void {
    const { clock, logger } = this.#scope;
    logger.warn(`${this.#description}`);
    this.#isLogged = true;
    this.#cancel = clock.after(REPEAT, () => this.#log());
  }
}
