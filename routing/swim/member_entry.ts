/**
 * The state of one member at this node: its record, its link, and the state of its probes,
 * its suspicion and its syncs.
 */

import { noop } from "../common/timers.ts";
import { TokenBucket } from "../common/token_bucket.ts";
import type { Suspicion } from "./suspicion.ts";
import { encodedAlive, type EncodedUpdate } from "./swim_wire.ts";
import type { NodeId, Peer } from "../types.ts";

/** Initial number of dials that the reports of a member may cause at a time. */
const FIRST_WINDOW = 8;
/** Failed dials that the reports of a member may cause: at once, and per second. */
const BURST = 16;
const PER_SECOND = 5;

/** The state of this node's own link to a member. */
export type LinkState =
  /** There was none since the member started. */
  | "none"
  | "up"
  /** It ended. */
  | "down"
  /**
   * It ended, and the member could not be dialled since. Only this state is a reason to
   * suspect the member.
   */
  | "lost";

/** A member, with the state of its probes, its suspicion and its syncs. */
export class MemberEntry {
  peer: Peer;
  /** Position in the order in which members were added. */
  readonly serial: number;
  /** Index in the list of members that were heard. */
  index = 0;
  /** True once it is no member any more. */
  isRemoved = false;
  /** True once this node has received a message of it. */
  isHeard = false;
  /**
   * Members whose reports alone admitted it, as there is no route to it; empty for
   * others.
   */
  confirmedBy: readonly NodeId[] = [];
  /** True once it has announced itself to this node. */
  hasAnnounced = false;
  /** True if `peer` is what the member announced itself. */
  isFirsthand = false;
  link: LinkState = "none";
  /** Time until which it can link again after its link has ended. */
  relinkUntil = 0;
  suspicion: Suspicion | null = null;
  probe: Probe | null = null;
  readonly indirectProbes: IndirectProbe[] = [];
  /** The helper that last reached it when this node could not. */
  lastHelper: MemberEntry | null = null;
  /** Another node reports that it left. That is confirmed if a probe fails. */
  isReportedLeft = false;
  /** Another node reports that it restarted, although this node's link to it is open. */
  restartedAs: Peer | null = null;
  /** Time at which it was last informed that it is suspect. */
  warnedAt = -Infinity;
  /** Time at which it last got the member list. */
  syncedAt = -Infinity;
  /** Time until which it gets no gossip, since a sync is under way. */
  gossipFrom = 0;
  /** Time of the last gossip. */
  gossipedAt = -Infinity;
  /** Pause after it while the member is not heard, in ms; 0 once it is heard. */
  gossipPause = 0;
  /** Rate limit of the pages that it requests: the time up to which they are used. */
  nextPageAt = 0;
  #dialBudget: DialBudget | null = null;
  /** Cancels the timer that waits for it to link again. */
  cancel: () => void = noop;
  /** True if its addresses are those of an earlier incarnation. They may be wrong, so they are not reported. */
  hasOldAddresses = false;
  #encoded: EncodedUpdate | null = null;

  constructor(peer: Peer, serial: number) {
    this.peer = peer;
    this.serial = serial;
  }

  get id(): NodeId {
    return this.peer.id;
  }

  /** True if it is a member only because others report it. */
  get isRouteless(): boolean {
    return this.confirmedBy.length > 0;
  }

  /** Limits how many dials its reports can cause. */
  get dialBudget(): DialBudget {
    this.#dialBudget ??= new DialBudget();
    return this.#dialBudget;
  }

  /** The update that it is alive. */
  get encoded(): EncodedUpdate {
    this.#encoded ??= encodedAlive(
      this.hasOldAddresses ? { ...this.peer, addresses: [] } : this.peer,
    );
    return this.#encoded;
  }

  /** Replaces its record. */
  replace(peer: Peer): void {
    this.peer = peer;
    this.#encoded = null;
  }
}

/** A probe of one member. */
export class Probe {
  readonly entry: MemberEntry;
  readonly number: number;
  /**
   * True if it belongs to the round-robin order. Only such probes change the local
   * health.
   */
  isScheduled: boolean;
  /** Time at which helpers are asked. */
  helpAt: number;
  /** Time at which the probe has failed. */
  readonly endsAt: number;
  /** Time of the next step. */
  dueAt = 0;
  /** True if this process did not run all the time. */
  isInvalid = false;
  /** True if the ping could be sent. */
  isDirect = false;
  hasAskedHelpers = false;
  /** Number of helpers, and those whose result is missing. */
  helpers = 0;
  readonly pending = new Set<MemberEntry>();
  /**
   * Helpers that did not reach the member, and how many of them lost their link to it.
   */
  readonly failedHelpers: NodeId[] = [];
  lostLinks = 0;
  cancel: () => void = noop;

  constructor(
    entry: MemberEntry,
    number: number,
    isScheduled: boolean,
    helpAt: number,
    endsAt: number,
  ) {
    this.entry = entry;
    this.number = number;
    this.isScheduled = isScheduled;
    this.helpAt = helpAt;
    this.endsAt = endsAt;
  }
}

/** A probe on behalf of another node. */
export interface IndirectProbe {
  readonly entry: MemberEntry;
  /** The node that requested it, and its number for the probe. */
  readonly for: NodeId;
  readonly number: number;
  /** The incarnation that the requesting node knows. */
  readonly known: number;
  cancel: () => void;
}

/** Limits what the reports of one member can make this node do. */
class DialBudget {
  /** Number of candidates that it reported first. */
  waiting = 0;
  /** Number of their dials under way, and its current limit. */
  dials = 0;
  window = FIRST_WINDOW;
  /** Limits the dials that fail. */
  readonly failures: TokenBucket = new TokenBucket(BURST, PER_SECOND);
}
