/** What the built-in features know of their objects, and applications do not. */
import type { ServerMonitor } from "../client/server_monitor.ts";
import type { KeyedObject } from "../api/keyed_object.ts";
import type { Peek, PeekedPage } from "../labels/label_index.ts";
import type { FindOptions, Labelled, Where } from "../labels/types.ts";
import type { Objects } from "../api/types.ts";

/** The result of the internal factories. */
export interface InternalObjects<T extends KeyedObject<never>>
  extends Objects<T>, Labelled {
  /** Counts work that the gate has refused before it became a call. */
  countRefusal(): void;
  /** `null` unless this node has `callOnly`. */
  readonly servers: ServerMonitor | null;
  /** `true` while the objects cannot begin, as servers with an earlier version of the application lack them. */
  readonly awaitsDeploy: boolean;
  /** `true` while this node knows of a freeze. */
  readonly isFrozen: boolean;
  /** Returns the node that owns a key, as far as this one knows; "" if there is none. */
  ownerOf(key: string): string;
  /** As `find`. A database also reads one row of each result, in the same statement. */
  findAndPeek(
    where: Where,
    options: FindOptions,
    peek: Peek,
  ): Promise<PeekedPage>;
  /**
   * Runs a write that bypasses the owners, and resolves only if it was committed before any freeze.
   *
   * @throws {TimeoutError} If the feature `name` is frozen, or may be.
   */
  unlessFrozen(name: string, write: () => Promise<void>): Promise<void>;
}
