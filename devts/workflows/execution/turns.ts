/**
 * Gives the function of a run its turns. A **turn** is a task of the event loop that starts the function or settles one
 * step, together with the microtasks that follow. The tasks of one batch follow each other directly, so no other code
 * runs while `isActive` is true. That distinguishes the function from the code inside its steps.
 */
import type { Scope } from "@devts/node";
import {
  endTurns,
  guardTurn,
  outsideRequest,
  restoreMethods,
  TEST_TIME,
} from "@devts/node/internal";

/** Maximum number of turns in a batch. Then other work of the process gets its chance. */
const MAX_TURNS = 100;

/** Learns what the function does in its turns, apart from its steps. */
export interface TurnObserver {
  readonly unhandled: (reason: unknown) => void;
  /** Is called directly after the last turn of a batch. */
  readonly ended: () => void;
  /** Is called for each read of the time or of randomness, but only under the test clock. */
  readonly read: typeof TEST_TIME.onRead;
}

export class Turns {
  readonly #clock: Pick<Scope["clock"], "soon">;
  readonly #observer: TurnObserver;
  #isActive = false;

  constructor(clock: Pick<Scope["clock"], "soon">, observer: TurnObserver) {
    this.#clock = clock;
    this.#observer = observer;
  }

  /** `true` if the running code belongs to a turn. */
  get isActive(): boolean {
    return this.#isActive;
  }

  /** Calls `task` in each of a batch of up to `count` tasks. A rejection that it leaves unhandled does not end the process. */
  batch(count: number, task: () => void): Promise<void> {
    const guarded = (): void => guardTurn(this.#observer.unhandled, task);
    return new Promise((resolve) =>
      outsideRequest(() => {
        for (let left = Math.min(count, MAX_TURNS); left > 0; left--) {
          this.#clock.soon(guarded);
        }
        this.#clock.soon(() => {
          endTurns();
          restoreMethods();
          this.#observer.ended();
          TEST_TIME.onRead = null;
          this.#isActive = false;
          resolve();
        });
      })
    );
  }

  /** Makes a turn of the running task of a batch. */
  begin(): void {
    this.#isActive = true;
    TEST_TIME.onRead = this.#observer.read;
  }
}
