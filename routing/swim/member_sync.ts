/**
 * Synchronizes the member lists of two nodes, for updates that gossip did not deliver.
 *
 * A node sends its list (`SYNC`) and requests the other one: to a new member, to a random
 * member every 30 s, and to a member whose list differs. Pings and their answers carry a
 * digest of the list for that. Lists are sent in pages; `SYNC_REQ` requests the next one.
 */

import { noop } from "../common/timers.ts";
import type { MembershipContext, NodeId } from "../types.ts";
import { syncScale } from "./formulas.ts";
import type { MemberEntry } from "./member_entry.ts";
import type { MemberList } from "./member_list.ts";
import type { LocalHealth } from "./local_health.ts";
import type { MemberStates } from "./member_states.ts";
import {
  SETTLED,
  SETTLING_TIME,
  type SwimSender,
  WANTED,
} from "./swim_sender.ts";

/** Mean time between two syncs with a random member, in ms; ± 20 %. */
const SYNC_INTERVAL = 30_000;
/** Minimum time between two syncs with new members, in ms. */
const JOIN_SYNC_PAUSE = 1_000;
/** Bounds of the time between two syncs because digests differ, in ms. */
const MIN_DIGEST_SYNC_PAUSE = 1_000;
const MAX_DIGEST_SYNC_PAUSE = 30_000;
/** A node answers a sync at most once in this time, in ms. */
const SYNC_PAUSE = 400;
/** A member may request one page of the member list in this time, in ms … */
const PAGE_INTERVAL = 10;
/** … and be this far ahead of that rate, in ms. */
const PAGES_AHEAD = 1_000;
/** Number of times that an unanswered sync is sent again. */
const SYNC_RETRIES = 5;

/** The parts that {@linkcode MemberSync} works with. */
export interface MemberSyncParts {
  readonly context: MembershipContext;
  readonly memberList: MemberList;
  readonly sender: SwimSender;
  readonly health: Pick<LocalHealth, "slack">;
  readonly states: Pick<MemberStates, "own">;
}

/** Sends, requests and compares member lists. */
export class MemberSync {
  readonly #parts: MemberSyncParts;
  #cancel: () => void = noop;
  /** Time from which differing digests cause a sync again. */
  #digestSyncAt = 0;
  #digestSyncPause = MIN_DIGEST_SYNC_PAUSE;
  /** Time from which a new member causes a sync again. */
  #joinSyncAt = 0;
  /** The member whose answer to a sync is awaited. */
  #partner: MemberEntry | null = null;
  #retries = 0;
  /** Time from which an unanswered sync is sent again. */
  #retryAt = 0;
  /** True once another node has sent its member list. */
  #hasSynced = false;

  constructor(parts: MemberSyncParts) {
    this.#parts = parts;
  }

  /** Plans a sync with a random member, again and again. */
  plan(): void {
    const { context: { clock, random }, memberList } = this.#parts;
    const scale = syncScale(memberList.routed + 1);
    const delay = SYNC_INTERVAL * scale * (0.8 + 0.4 * random());
    this.#cancel = clock.after(delay, () => {
      this.plan();
      const partner = memberList.anyHeard();
      if (partner !== null) this.#start(partner);
    });
  }

  close(): void {
    this.#cancel();
  }

  /** Handles a new member. Without a sync, it would miss earlier changes. */
  joined(entry: MemberEntry): void {
    const now = this.#parts.context.clock.now();
    entry.gossipFrom = now + SETTLING_TIME;
    // When many nodes join at once, gossip and the comparison of digests are enough.
    if (this.#hasSynced && now < this.#joinSyncAt) return;
    this.#joinSyncAt = now + JOIN_SYNC_PAUSE + this.#parts.health.slack;
    this.#start(entry);
  }

  /** Starts a sync if both nodes expect equal member lists and the digests differ. */
  compare(from: NodeId, flags: number, digest: number): void {
    const { context: { clock }, memberList, sender } = this.#parts;
    const entry = memberList.get(from);
    const own = sender.state;
    if (entry === undefined || (flags & own.flags & SETTLED) === 0) return;
    if (digest === own.digest >>> 0) {
      this.#digestSyncPause = MIN_DIGEST_SYNC_PAUSE;
      return;
    }
    const now = clock.now();
    if (now < this.#digestSyncAt) return;
    this.#digestSyncAt = now + this.#digestSyncPause +
      this.#parts.health.slack;
    this.#digestSyncPause = Math.min(
      MAX_DIGEST_SYNC_PAUSE,
      2 * this.#digestSyncPause,
    );
    this.#start(entry);
  }

  /** Handles a page of a member list. `next` is the position of the next one, or 0. */
  received(entry: MemberEntry, flags: number, next: number): void {
    this.#hasSynced = true;
    if (entry === this.#partner) this.#partner = null;
    if (next > 0) this.#parts.sender.syncReq(entry.id, next);
    if ((flags & WANTED) !== 0) this.#sendMemberList(entry, 0);
  }

  /** Sends the page after a position. Returns false if the member requests too many. */
  sendPage(entry: MemberEntry, after: number): boolean {
    const { context: { clock }, sender, states } = this.#parts;
    const now = clock.now();
    entry.nextPageAt = Math.max(now, entry.nextPageAt) + PAGE_INTERVAL;
    if (entry.nextPageAt > now + PAGES_AHEAD) return false;
    sender.sync(entry.id, states.own, after, 0);
    return true;
  }

  /** Repeats an unanswered sync. */
  retry(): void {
    const now = this.#parts.context.clock.now();
    if (this.#partner === null || now < this.#retryAt) return;
    if (this.#partner.isRemoved || this.#retries === 0) this.#partner = null;
    else {
      this.#retries--;
      this.#retryAt = now + this.#parts.health.slack;
      this.#sendMemberList(this.#partner, WANTED);
    }
  }

  /** Sends a member this node's member list and requests its own. */
  #start(entry: MemberEntry): void {
    this.#partner = entry;
    this.#retries = SYNC_RETRIES;
    const { context: { clock }, health } = this.#parts;
    this.#retryAt = clock.now() + health.slack;
    this.#sendMemberList(entry, WANTED);
  }

  /**
   * Sends the first page of the member list. An answer is skipped if the member got one
   * just now.
   */
  #sendMemberList(entry: MemberEntry, flags: number): void {
    const { context: { clock }, sender, states } = this.#parts;
    const now = clock.now();
    if (flags === 0 && now < entry.syncedAt + SYNC_PAUSE) return;
    if (sender.sync(entry.id, states.own, 0, flags)) {
      entry.syncedAt = now;
      entry.gossipFrom = now;
    }
  }
}
