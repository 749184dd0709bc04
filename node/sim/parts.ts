import { msgpackr } from "@devts/protocol/msgpackr";
import { v1 } from "@devts/protocol/v1";
import {
  incarnationAbove,
  incarnationAt,
  nextIncarnation,
} from "@devts/routing";
import { peerRouter } from "@devts/routing/peer";
import { swim } from "@devts/routing/swim";
import type { VirtualMachine } from "@devts/routing/testing";
import type { NodeParts } from "../types.ts";

const QUIET = { debug() {}, info() {}, warn() {}, error() {} };

/**
 * Returns the parts for a node on a machine of a simulated network. They are the defaults of
 * `createNode`, with the clock, the random numbers and the network of the simulation, and
 * without logs. The cluster is `"simulated"`.
 *
 * @example Create a node on a simulated machine
 * ```ts
 * import { Node } from "@devts/node";
 * import { simulatedParts } from "@devts/node/testing";
 * import { VirtualNetwork } from "@devts/routing/testing";
 * import { assertEquals } from "@std/assert";
 *
 * const network = new VirtualNetwork({ seed: 1 });
 * let node: Node | undefined;
 * network.machine("a", {
 *   start: (machine) => {
 *     node = new Node(simulatedParts(machine));
 *   },
 * });
 * assertEquals(node?.id, "a");
 * ```
 *
 * @param machine The machine. Timers and connections of the node end with its present run.
 */
export function simulatedParts(machine: VirtualMachine): NodeParts {
  const { id, clock, random, transport } = machine;
  return {
    cluster: "simulated",
    id,
    incarnations: {
      first: incarnationAt(machine.wallClock()),
      next: nextIncarnation,
      above: incarnationAbove,
    },
    transport,
    link: (connection) => connection,
    protocol: v1(),
    codec: msgpackr(),
    router: peerRouter(),
    membership: swim(),
    logger: QUIET,
    clock,
    wallClock: () => machine.wallClock(),
    random,
    advertise: [],
    insecure: false,
    meta: undefined,
    limits: {},
  };
}
