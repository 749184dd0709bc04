import type { Behaviour } from "../behaviours/scope.ts";
import { HybridClock, MAX_DRIFT, type Stamp } from "./hlc.ts";

/**
 * A hybrid logical clock of a node, for timestamps in the events of a program.
 *
 * @example
 * ```ts ignore
 * import { createNode } from "@devts/devts";
 * import { hybridClock } from "@devts/devts/state";
 *
 * await using node = createNode({ cluster: "shop" });
 * const clock = node.use("clock", hybridClock());
 * ```
 */
export interface NodeClock {
  /**
   * Returns a timestamp after all that this clock has returned or received.
   *
   * @example
   * ```ts ignore
   * const edit = { text: "hello", stamp: clock.now() };
   * ```
   */
  now(): Stamp;
  /**
   * Receives a timestamp of another node. All later timestamps of this clock are after it.
   *
   * @example
   * ```ts ignore
   * const edit = { text: "hello", stamp: clock.now() }; // normally from another node
   * clock.receive(edit.stamp);
   * ```
   *
   * @throws {RangeError} If it is malformed, or more than 60 s ahead of the time of day here.
   */
  receive(stamp: Stamp): void;
}

/**
 * Returns a behaviour that is a hybrid logical clock. Send a timestamp with each event, and
 * pass it to the clock of the receiver. The timestamps then order causes before effects, even
 * if the clocks of the nodes differ.
 *
 * @example Order events of nodes whose clocks differ
 * ```ts
 * import { createNode } from "@devts/devts";
 * import { compareStamps, hybridClock } from "@devts/devts/state";
 * import { assert } from "@std/assert";
 *
 * await using node = createNode({ cluster: "demo" });
 * const clock = node.use("clock", hybridClock());
 * const asked = clock.now(); // in a program, from the request of another node
 * clock.receive(asked);
 * assert(compareStamps(clock.now(), asked) > 0);
 * ```
 */
export function hybridClock(): Behaviour<NodeClock> {
  return ({ wallClock }) => {
    const clock = new HybridClock(wallClock);
    return {
      now: () => clock.now(),
      receive({ time, counter }): void {
        const ahead = time - wallClock();
        const isStamp = Number.isSafeInteger(time) && time >= 0 &&
          Number.isInteger(counter) && counter >= 0 && counter < 65_536;
        if (!isStamp || ahead > MAX_DRIFT) {
          throw new RangeError(
            isStamp
              ? `Cannot receive a timestamp that is ${
                Math.round(ahead / 1000)
              } s ahead: at most ${MAX_DRIFT / 1000} s are accepted`
              : `Cannot receive the timestamp ${time}, ${counter}: it is malformed`,
          );
        }
        clock.witness(time, counter);
      },
    };
  };
}
