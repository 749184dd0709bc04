import type { MemberEvent, NodeId, Peer, Router } from "@devts/routing";
import { isCommandId } from "./command_ids.ts";
import type { LocalPeer } from "./local_peer.ts";
import type { PeerHistory } from "./peer_history.ts";
import type { Peers } from "./peers.ts";
import type { NodeContext } from "../context.ts";
import type { Member } from "../types.ts";

/**
 * Time for which a member must be unreachable before the log blames its addresses, in ms. A node
 * that has just ended does not answer either, but will soon be no member.
 */
const MISPLACED_AFTER = 8_000;

/** Options of {@linkcode Members}. */
export interface MembersOptions {
  readonly context: NodeContext;
  readonly history: PeerHistory;
  readonly router: Router;
  readonly localPeer: LocalPeer;
  readonly peers: Peers;
}

/**
 * The members as the program sees them. Fires the events `join`, `update` and `leave`.
 *
 * The membership may learn of a node before this node can reach it. The `join` event fires
 * once there is a route to the node, or once dialling it has failed.
 */
export class Members {
  readonly #options: MembersOptions;
  readonly #context: NodeContext;
  readonly #members = new Map<NodeId, Member>();
  /** The members that are not about to leave. */
  readonly #staying = new Map<NodeId, Member>();
  readonly #leaving = new Set<NodeId>();
  /** Nodes whose `join` event has not fired yet. */
  readonly #joining = new Map<NodeId, Member>();
  /** Cancels the pending check of each member whose addresses may be wrong. */
  readonly #checks = new Map<NodeId, () => void>();
  #isMuted = false;

  constructor(options: MembersOptions) {
    this.#options = options;
    this.#context = options.context;
  }

  /** The members without this node. Live. */
  get members(): ReadonlyMap<NodeId, Member> {
    return this.#members;
  }

  /** The members that accept new work, as they are not about to leave. Live. */
  get staying(): ReadonlyMap<NodeId, Member> {
    return this.#staying;
  }

  /** A member drains, and will leave soon. */
  leaving(id: NodeId): void {
    if (!this.#members.has(id) && !this.#joining.has(id)) return;
    this.#leaving.add(id);
    if (!this.#staying.delete(id)) return;
    this.#context.diagnostics.debug(`"${id}" is about to leave`, { peer: id });
  }

  /** Returns a node in the form for programs, with decoded metadata. */
  memberOf({ id, incarnation, addresses, meta }: Peer): Member {
    const { codec, limits, limitHits, diagnostics } = this.#context;
    let value: unknown;
    const isLong = (meta?.length ?? 0) > limits.meta;
    if (isLong) limitHits.meta++;
    try {
      value = meta && meta.length > 0 && !isLong
        ? codec.decode(meta)
        : undefined;
    } catch (error) {
      const message = `the metadata of node "${id}" is malformed`;
      diagnostics.fault("link", error, message, { peer: id });
    }
    return { id, incarnation, addresses, meta: value };
  }

  /** Applies a change of the membership. */
  changed(event: MemberEvent, member: Member): void {
    const { id } = member;
    const { diagnostics } = this.#context;
    const { history } = this.#options;
    if (event.type === "leave") this.#leaving.delete(id);
    if (event.type !== "leave") history.joined(id);
    else if (event.reason !== "restarted") history.left(id, event.reason);
    if (!this.#members.has(id)) {
      if (event.type === "leave") this.#joining.delete(id);
      else this.#joining.set(id, member);
      this.reached(id);
      if (this.#joining.has(id)) this.#checkLater(id);
      return;
    }
    if (event.type === "leave") this.#remove(id);
    else this.#set(member);
    if (this.#isMuted) return;
    if (event.type !== "leave") return diagnostics.fire("update", member);
    diagnostics[levelOf(id)](
      `"${id}" is gone: ${event.reason} (${this.#size})`,
      {
        peer: id,
        reason: event.reason,
        nodes: this.#members.size + 1,
      },
    );
    diagnostics.fire("leave", { member, reason: event.reason });
  }

  /** Fires the `join` event of a node if there is a route to it. */
  reached(id: NodeId): void {
    if (this.#options.router.nodes.has(id)) this.#join(id);
  }

  /**
   * Fires the `join` event of a node that could not be dialled, and logs a warning.
   * `isMisplaced` is `true` if its addresses may be wrong.
   */
  unreachable(id: NodeId, reason: string, isMisplaced: boolean): void {
    const addresses = this.#joining.get(id)?.addresses ?? [];
    this.#join(id);
    const { clock } = this.#context;
    const { router } = this.#options;
    // A command may have ended before it was dialled.
    if (addresses.length === 0 || router.nodes.has(id) || isCommandId(id)) {
      return;
    }
    const warn = (advice: string): void =>
      this.#context.diagnostics.warnSometimes(
        `cannot reach node "${id}" at ${addresses.join(", ")}: ${reason}; ` +
          `it receives no events of this node${advice}`,
        { peer: id, address: addresses.join(" "), reason },
      );
    if (!isMisplaced) return warn("");
    this.#checks.get(id)?.();
    const cancel = clock.after(MISPLACED_AFTER, () => {
      this.#checks.delete(id);
      if (!this.#members.has(id) || router.nodes.has(id)) return;
      warn(": correct the addresses on which it listens, or its `advertise`");
    });
    this.#checks.set(id, cancel);
  }

  /** Logs a warning, once, if neither a node nor this one listens: then they cannot connect. */
  #checkLater(id: NodeId): void {
    const { clock, diagnostics } = this.#context;
    const { localPeer } = this.#options;
    this.#checks.get(id)?.();
    const cancel = clock.after(MISPLACED_AFTER, () => {
      this.#checks.delete(id);
      const other = this.#joining.get(id);
      const isSilent = other?.addresses.length === 0 &&
        localPeer.peer.addresses.length === 0;
      if (!isSilent) return;
      diagnostics.warnOnce(
        "silent",
        "",
        `node "${id}" and this one cannot connect, as neither listens: call listen() on one of them, or use a router with relays`,
        { peer: id },
      );
    });
    this.#checks.set(id, cancel);
  }

  /** Stops firing events. */
  mute(): void {
    this.#isMuted = true;
  }

  /** Removes all members. */
  clear(): void {
    for (const cancel of this.#checks.values()) cancel();
    this.#checks.clear();
    this.#members.clear();
    this.#staying.clear();
    this.#leaving.clear();
    this.#joining.clear();
  }

  #join(id: NodeId): void {
    const member = this.#joining.get(id);
    if (!member) return;
    this.#joining.delete(id);
    this.#set(member);
    if (this.#isMuted) return;
    const { diagnostics } = this.#context;
    // Handlers of the event may send to the node.
    this.#options.peers.refresh();
    diagnostics[levelOf(id)](`"${id}" joined (${this.#size})`, {
      peer: id,
      nodes: this.#members.size + 1,
      ...member.addresses.length > 0 &&
        { address: member.addresses.join(" ") },
    });
    diagnostics.fire("join", member);
  }

  #set(member: Member): void {
    this.#members.set(member.id, member);
    if (!this.#leaving.has(member.id)) this.#staying.set(member.id, member);
  }

  #remove(id: NodeId): void {
    this.#members.delete(id);
    this.#staying.delete(id);
  }

  get #size(): string {
    const nodes = this.#members.size + 1;
    return nodes === 1 ? "1 node" : `${nodes} nodes`;
  }
}

function levelOf(id: NodeId): "debug" | "info" {
  return isCommandId(id) ? "debug" : "info";
}
