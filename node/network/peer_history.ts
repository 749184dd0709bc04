import type { Clock, NodeId } from "@devts/routing";
import { setBounded } from "../common/bounded.ts";

/** Maximum number of nodes that are remembered. The one without news for longest is evicted. */
const MAX_NODES = 1_024;
/** Length to which reasons are cut, in characters. */
const MAX_REASON = 500;

/** A failure on the way to a node. */
export interface PeerProblem {
  readonly reason: string;
  /** Time of the failure on the clock of this node, in ms. */
  readonly at: number;
}

/** The latest news of a node. */
interface PeerRecord {
  error: PeerProblem | null;
  /** How the node stopped being a member; `null` if it is one. */
  leave: "left" | "failed" | null;
  /** Time at which its link closed, in ms; `null` while it is open, or if this node gave it up. */
  closedAt: number | null;
}

/** Remembers the last error of each peer, and how it left. Explanations of routes show both. */
export class PeerHistory {
  readonly #clock: Clock;
  // The prefix keeps ids that look like integers in the order of insertion.
  readonly #nodes = new Map<string, PeerRecord>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Records a failure on the way to a node. */
  failed(id: NodeId, reason: string): void {
    const at = this.#clock.now();
    this.#touch(id).error = { reason: reason.slice(0, MAX_REASON), at };
  }

  /** Records that the link to a node has closed without a goodbye, and not by a timeout of this node. */
  closed(id: NodeId): void {
    this.#touch(id).closedAt = this.#clock.now();
  }

  /** Records that a link to a node is open. */
  linked(id: NodeId): void {
    const record = this.#nodes.get(`n:${id}`);
    if (record !== undefined) record.closedAt = null;
  }

  /** Returns the time at which the link to a node closed, or `null`. */
  closedAt(id: NodeId): number | null {
    return this.#nodes.get(`n:${id}`)?.closedAt ?? null;
  }

  /** Records that a node is a member. */
  joined(id: NodeId): void {
    const record = this.#nodes.get(`n:${id}`);
    if (record !== undefined) record.leave = null;
  }

  /** Records that a node is no longer a member. */
  left(id: NodeId, how: "left" | "failed"): void {
    this.#touch(id).leave = how;
  }

  /** Returns the last failure on the way to a node, or `null`. */
  errorOf(id: NodeId): PeerProblem | null {
    return this.#nodes.get(`n:${id}`)?.error ?? null;
  }

  /** Returns how a former member left, or `null` for all other nodes. */
  leaveOf(id: NodeId): "left" | "failed" | null {
    return this.#nodes.get(`n:${id}`)?.leave ?? null;
  }

  /** Returns the former members. */
  *formerMembers(): Iterable<NodeId> {
    for (const [key, { leave }] of this.#nodes) {
      if (leave !== null) yield key.slice(2);
    }
  }

  #touch(id: NodeId): PeerRecord {
    const key = `n:${id}`;
    const record = this.#nodes.get(key) ??
      { error: null, leave: null, closedAt: null };
    setBounded(this.#nodes, key, record, MAX_NODES);
    return record;
  }
}
