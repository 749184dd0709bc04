/**
 * If the storage shares the application's pool, the transactions that it must interrupt can hold all connections. So an
 * interruption that gets no answer is also sent on a **spare** connection, beside that pool.
 */
import type { BackendContext } from "@devts/node/internal";
import type { Database } from "../database.ts";
import { warnOfSpare } from "./effect_warnings.ts";
import { integer, resultOf } from "../results.ts";
import type { Session } from "../session.ts";

/** Time for which an interruption waits for the pool alone, in ms. */
const PATIENCE = 100;

/** The spare connection of a node. It is open only while interruptions wait. */
export class Spare {
  readonly #database: Database;
  readonly #context: BackendContext;
  /** The connection, and the last statement in its queue. */
  #open: { session: Promise<Session | null>; last?: Promise<void> } | null =
    null;
  #waiting = 0;

  constructor(database: Database, context: BackendContext) {
    this.#database = database;
    this.#context = context;
  }

  /** Runs an idempotent statement that returns a number, and resolves to the first answer. */
  async count(statement: string): Promise<number> {
    const { promise, resolve, reject } = Promise.withResolvers<number>();
    // This has a time limit.
    this.#database.read(statement, integer).then(resolve, reject);
    const cancel = this.#context.clock.after(
      PATIENCE,
      () => this.#send(statement, resolve),
    );
    this.#waiting++;
    try {
      return await promise;
    } finally {
      cancel();
      if (--this.#waiting === 0) {
        this.#open?.session.then((session) => session?.end(), () => {});
        this.#open = null;
      }
    }
  }

  #send(statement: string, answered: (count: number) => void): void {
    const { openSpare } = this.#database;
    if (!openSpare) return;
    const open = this.#open ??= { session: openSpare() };
    open.last = Promise.all([open.session, open.last]).then(
      async ([session]) => {
        if (this.#open !== open) return;
        if (!session) throw new Error("the driver cannot be loaded");
        answered(integer(resultOf(await session.query(statement, []))));
      },
    ).catch((error) => {
      if (this.#open === open) warnOfSpare(this.#context, error);
    });
  }
}
