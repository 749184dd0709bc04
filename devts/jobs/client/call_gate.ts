/** Lets the calls for single jobs take turns, so that `Promise.all(ids.map(…))` waits here, and not at the owner. */
import { TimeoutError } from "@devts/node/objects";
import {
  type Admission,
  isContinuation,
  PacedBacklog,
} from "@devts/node/objects/internal";

/** Bounds of the number of calls that are under way. */
const WINDOWS = { min: 100, max: 100 };

/** Limits the calls of this node that are under way. */
export class CallGate {
  readonly #name: string;
  readonly #backlog: PacedBacklog;
  readonly #timeout: number;

  /** `name` is that of the queue, and `timeout` is in ms. */
  constructor(name: string, admission: Admission, timeout: number) {
    this.#name = name;
    this.#backlog = new PacedBacklog(admission, WINDOWS);
    this.#timeout = timeout;
  }

  /**
   * Makes a new call of the application once it is its turn.
   *
   * @throws {JobError} If the node refuses it.
   */
  async pass<T>(call: () => Promise<T>): Promise<T> {
    const why = this.#backlog.refusal(1, 0, this.#timeout);
    if (why !== null) throw this.#backlog.admission.refuse(why);
    return await this.#run(call, !this.#backlog.isOpen && !isContinuation());
  }

  /** Does the same for a call of work that has begun, which is never refused. */
  continue<T>(call: () => Promise<T>): Promise<T> {
    return this.#run(call, false);
  }

  #run<T>(call: () => Promise<T>, mayBeShed: boolean): Promise<T> {
    const { admission } = this.#backlog;
    const begun = admission.clock.now();
    return this.#backlog.run(call, () => {
      const waited = admission.clock.now() - begun;
      if (waited >= this.#timeout) {
        throw new TimeoutError(
          `Cannot call "${this.#name}" in time: its owner has not answered the earlier calls of this node. This one has not run`,
        );
      }
      const why = mayBeShed && this.#backlog.shedding(waited, this.#timeout);
      if (why) throw admission.refuse(why);
    });
  }
}
