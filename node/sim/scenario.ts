import type { Node } from "../node.ts";
import type { Storage } from "../storage/types.ts";
import type { AnyEvents, NodeParts } from "../types.ts";
import type { History } from "./history.ts";

/** The program on a simulated machine. Each start of the machine creates another one. */
export interface Program {
  /** The name of the machine, and the id of its node. */
  readonly id: string;
  /** The names of all machines. */
  readonly ids: readonly string[];
  /**
   * The disk of the machine. Committed rows survive if the program is killed. Others may be
   * lost.
   */
  readonly storage: Storage;
  /** The parts of its node, for a custom `new Node(parts)`. */
  readonly parts: NodeParts;
  /**
   * Creates its node, as `createNode` does, with the clock, the random numbers and the network
   * of the simulation. The node listens and joins once {@linkcode StoreScenario.start} has
   * returned.
   *
   * @param overrides Parts to replace, such as the router or the membership.
   */
  createNode<E extends object = AnyEvents>(
    overrides?: Partial<NodeParts>,
  ): Node<E>;
  /** Sets the node that listens and joins, if `createNode` did not create it. */
  use(node: Node<AnyEvents>): void;
}

/** How to start and use a store under test. */
export interface StoreScenario<S> {
  /** Starts the store. Called at each start of a machine. Clients wait for it. */
  start(program: Program): S | Promise<S>;
  /**
   * Writes a value. If it resolves, the write is acknowledged and must not be lost. If it
   * throws, or rejects with a `WriteError` for a wrong clock or a closed state, nothing was
   * written. Other rejections leave that open.
   */
  write(store: S, key: string, value: string): unknown;
  /** Reads a value; `undefined` if the key has none. */
  read(
    store: S,
    key: string,
  ): string | undefined | Promise<string | undefined>;
  /**
   * Deletes a key. Its result means the same as that of `write`.
   *
   * @default {clients delete nothing}
   */
  delete?(store: S, key: string): unknown;
  /**
   * Returns the position of the last write of a key in the order of the store: a text that is
   * greater for a later write. Called before and after each operation.
   *
   * @default {a write is later if it was called after the other one had returned}
   */
  version?(store: S, key: string): string | undefined;
  /**
   * Returns a text that is equal on nodes with the same contents.
   *
   * @default {the values of all keys}
   */
  hash?(store: S): string;
  /**
   * Checks the operations of the clients, and throws if the store broke a promise.
   *
   * @default {checkHistory}
   */
  check?(history: History, stores: ReadonlyMap<string, S>): void;
}
