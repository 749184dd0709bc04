/** Lets the calls for single jobs take turns, so that `Promise.all(ids.map(…))` waits here, and not at the owner. */
import type { Scope } from "@devts/node";
import { TimeoutError } from "@devts/node/objects";
import { gateOf, PacedBacklog } from "@devts/node/objects/internal";

/** Bounds of the number of calls that are under way. */
const WINDOWS = { min: 100, max: 100 };

/** Limits the calls of this node that are under way. */
export class CallGate {
  readonly #scope: Scope;
  readonly #backlog: PacedBacklog;
  readonly #timeout: number;
  readonly #refuse: (why: string) => Error;

  /** `timeout` is in ms, and `refuse` returns the error of a refused call. */
  constructor(scope: Scope, timeout: number, refuse: (why: string) => Error) {
    this.#refuse = refuse;
    this.#scope = scope;
    this.#backlog = new PacedBacklog(gateOf(scope), scope.clock, WINDOWS);
    this.#timeout = timeout;
  }

  /**
   * Makes a new call of the application once it is its turn.
   *
   * @throws {JobError} If the node refuses it.
   */
  async pass<T>(call: () => Promise<T>): Promise<T> {
    const why = this.#backlog.refusal(1, 0, this.#timeout);
    if (why === null) return await this.continue(call);
    throw this.#refuse(why);
  }

  /** Does the same for a call of work that has begun, which is never refused. */
  continue<T>(call: () => Promise<T>): Promise<T> {
    const { clock, name } = this.#scope;
    const deadline = clock.now() + this.#timeout;
    return this.#backlog.run(call, () => {
      if (clock.now() < deadline) return;
      throw new TimeoutError(
        `Cannot call "${name}" in time: its owner has not answered the earlier calls of this node. This one has not run`,
      );
    });
  }
}
