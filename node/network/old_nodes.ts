/**
 * Keeps this node apart from nodes whose release is too old for it: see `releases.ts`. They would apply other rules to
 * shared work, so the handshake refuses them, whichever features they use.
 *
 * The side that runs first keeps serving:
 *
 * - A starting node that meets an old one waits until that has stopped. Meanwhile its refusals are temporary, so
 *   that old nodes can still restart.
 * - A running node refuses an old one for good, which fails the start of that one. A starting node that is linked to a
 *   running one does not wait. A router that opens its own links does not say which nodes have started, so there it
 *   waits anyway.
 *
 * An old release cannot open an upgraded file. So that the operator can still go back, such an upgrade waits until
 * this node has looked for old nodes, and has met none for a while.
 */
import type { Introduction, Proven, Refusal } from "@devts/protocol";
import type { Clock, NodeId } from "@devts/routing";
import { pause } from "@devts/routing/clock";
import type { Address } from "@devts/transport";
import { isCompatible, tooOld } from "../behaviours/releases.ts";
import type { Diagnostics } from "../diagnostics.ts";
import { ClosedError } from "../errors.ts";
import { isCommandId } from "./command_ids.ts";

/** Time in which a running node shows itself, in ms. It dials its entry nodes at least every 10 s. */
const PATIENCE = 15_000;
/** Time that an upgrade of a file leaves the application to call `start`, and a router to hear other nodes, in ms. */
const SETTLE = 3_000;
/** Interval at which a waiting node checks its condition, and at which it dials the old nodes, in ms. */
const CHECK = 50;
const REDIAL = 3_000;
/** Maximum number of old nodes that are remembered. One is enough to wait. */
const MAX_NODES = 64;

/** Options of {@linkcode OldNodes}. */
export interface OldNodesOptions {
  readonly id: NodeId;
  readonly clock: Clock;
  readonly diagnostics: Pick<Diagnostics, "error">;
  isMember(id: NodeId): boolean;
  /** Dials a node once. Never rejects. */
  dial(id: NodeId, address: Address): Promise<unknown>;
}

/** The last meeting with an old node. */
interface Meeting {
  /** Its time, in ms. */
  readonly at: number;
  readonly addresses: readonly Address[];
}

/** The old nodes that this one has met. */
export class OldNodes {
  /** The voters of all features. An absent one may be an old node that has yet to dial this one. */
  readonly voters = new Set<NodeId>();
  readonly #options: OldNodesOptions;
  readonly #meetings = new Map<NodeId, Meeting>();
  readonly #closed = new AbortController();
  /** Number of running searches for other nodes, and the time at which the last one ended, in ms. */
  #searches = 0;
  #searchedAt = -Infinity;
  /** Number of starts and upgrades that wait. */
  #waits = 0;
  #dialledAt = -Infinity;
  #hasMetRunning = false;

  constructor(options: OldNodesOptions) {
    this.#options = options;
  }

  /** `true` while this node may still have to wait for old ones. */
  get isStarting(): boolean {
    return this.#waits > 0 ||
      this.#searches > 0 && this.#searchedAt === -Infinity;
  }

  /** The old nodes that seem to run. */
  get running(): NodeId[] {
    const since = this.#options.clock.now() - PATIENCE;
    for (const [id, { at }] of this.#meetings) {
      if (at < since) this.#meetings.delete(id);
    }
    return [...this.#meetings.keys()];
  }

  /** Returns the refusal for a peer that has authenticated itself, or `null` if its release is recent enough. */
  judge(
    peer: Introduction,
    proven: Proven | undefined,
    role: "dialer" | "acceptor",
  ): Refusal | null {
    // Guests own nothing.
    const isGuest = proven?.rights !== undefined;
    if (isCompatible(peer.release)) {
      this.#meetings.delete(peer.id);
      this.#hasMetRunning ||= !isGuest && !isCommandId(peer.id) &&
        !peer.isStarting;
      return null;
    }
    if (!isGuest) this.met(peer.id, peer.addresses);
    const isFinal = role === "acceptor" && !this.isStarting;
    return { code: isFinal ? "version" : "busy", detail: tooOld([peer.id]) };
  }

  /** Notes that an old node runs, unless it is a command, which owns nothing. */
  met(id: NodeId, addresses: readonly Address[] = []): void {
    if (isCommandId(id)) return;
    const { clock, diagnostics } = this.#options;
    const { running } = this;
    if (!running.includes(id)) {
      if (running.length >= MAX_NODES) return;
      diagnostics.error(tooOld([id]), { peer: id });
    }
    this.#meetings.set(id, { at: clock.now(), addresses });
  }

  /** Runs a search for other nodes. No file is upgraded meanwhile. */
  async search<T>(search: () => Promise<T>): Promise<T> {
    this.#searches++;
    try {
      return await search();
    } finally {
      if (--this.#searches === 0) this.#searchedAt = this.#options.clock.now();
    }
  }

  /** Gives a router without a handshake the time to hear old nodes. Rejects if this node closes first. */
  listen(): Promise<void> {
    const { clock } = this.#options;
    const end = clock.now() + SETTLE;
    return this.#until(() => clock.now() >= end);
  }

  /** `true` if a start has to wait. */
  get holdsStart(): boolean {
    return !this.#hasMetRunning && this.running.length > 0;
  }

  /** Resolves once this node may start. Rejects if it closes first. */
  beforeStart(): Promise<void> {
    return this.#until(() => !this.holdsStart);
  }

  /** Resolves once this node may upgrade a file. Rejects if it closes first. */
  beforeUpgrade(): Promise<void> {
    const { clock, id: self, isMember } = this.#options;
    const askedAt = clock.now();
    return this.#until(() => {
      const now = clock.now();
      const isComplete = this.voters.values()
        .every((id) => id === self || isMember(id));
      const hasLooked = isComplete
        ? now - askedAt >= SETTLE
        : now - Math.max(askedAt, this.#searchedAt) >= PATIENCE;
      return hasLooked && this.#searches === 0 && this.running.length === 0;
    });
  }

  /** Ends all waits. */
  close(): void {
    this.#closed.abort();
  }

  async #until(isMet: () => boolean): Promise<void> {
    const { signal } = this.#closed;
    this.#waits++;
    try {
      while (!signal.aborted && !isMet()) {
        this.#redial();
        await pause(this.#options.clock, CHECK, signal);
      }
    } finally {
      this.#waits--;
    }
    if (signal.aborted) throw new ClosedError("the node is closing");
  }

  /** An old node need not be an entry node of this one, nor this one of it. */
  #redial(): void {
    const { clock, dial } = this.#options;
    if (clock.now() - this.#dialledAt < REDIAL) return;
    this.#dialledAt = clock.now();
    for (const [id, { addresses }] of this.#meetings) {
      for (const address of addresses) void dial(id, address);
    }
  }
}
