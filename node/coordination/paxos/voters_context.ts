/** The parts of a node that its voter uses. */
import type { Clock } from "@devts/routing";
import type { StoredTable } from "../../storage/types.ts";
import type { Counts } from "../counters.ts";

/** The messages. Each has an answer. */
export type MessageKind = "vote" | "order" | "hello";

/**
 * The answer to a message. `refused`: the node did not get the message, or did not handle it.
 * `lost`: it may have handled it.
 */
export type MessageResult = Uint8Array | "refused" | "lost";

/** The parts of a node that voters use. */
export interface VotersContext {
  readonly id: string;
  /** The ids of all voters. Nodes that were started before others may name only the first voter. If there are none, this node learns them. */
  readonly voters: readonly string[];
  /** `true` if this node is the only voter because it was given none. Its id may differ at each start. */
  readonly isSole?: boolean;
  readonly clock: Clock;
  readonly wallClock: () => number;
  readonly random: () => number;
  /** `true` if the voters go on with the newest of their files, although changes may be missing. */
  readonly acceptsLoss?: boolean;
  /** Minimum time after which this node asks another proposer, in ms. It doubles with each attempt. */
  readonly commandTimeout: number;
  readonly counters: Counts;
  /** Opens the table with the votes of this node. */
  openTable(): Promise<StoredTable>;
  /** Is called once a vote is stored. */
  onCommit?(): void;
  /** Returns the ids of all other nodes. */
  others(): Iterable<string>;
  /** Returns true if another node is in the cluster. Without it, a voter never asks whether it was replaced. */
  isPresent?(id: string): boolean;
  /** Sends a message to another node. Never rejects. */
  send(
    to: string,
    kind: MessageKind,
    bytes: Uint8Array,
    timeout: number,
  ): Promise<MessageResult>;
  /** Reports a problem that somebody may have to solve. */
  warn(message: string, level?: "warn" | "error"): void;
}
