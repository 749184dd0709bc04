/**
 * Dials other nodes, and opens links to them.
 *
 * {@linkcode Dialer.dial} makes a single attempt at an address, as for entry nodes.
 * {@linkcode Dialer.connect} dials the announced addresses of a node until there is a link.
 * Other nodes report those addresses, so the number of such dials is limited, in total and by
 * host.
 */
import type { Address, Connection, HostAddress } from "@devts/transport";
import type { Introduced, Introduction, Refusal } from "@devts/protocol";
import type { Clock, NodeId, Peer, Router } from "@devts/routing";
import { pause } from "@devts/routing/clock";
import {
  isForbidden,
  isLate,
  isRefused,
  isTlsMismatch,
  isUnproven,
  reasonOf,
} from "../errors.ts";
import type { Diagnostics } from "../diagnostics.ts";
import type { LimitHits, NodeLimits } from "../limits.ts";
import type { LoopMonitor } from "../common/loop_monitor.ts";
import { isSameHost, scopeOfRemote } from "./address.ts";
import { ConfirmedAddresses } from "./confirmed_addresses.ts";
import { DialLimiter } from "./dial_limiter.ts";
import { DialPace } from "./dial_pace.ts";
import { TimeoutError, UnansweredError } from "./handshakes.ts";
import type { Link } from "./link.ts";
import { duplicate, type PendingDial } from "./link_admission.ts";
import { close, isOutdated, type Links, type Refused } from "./links.ts";
import { dialFault, isEncrypted, type SecurityPolicy } from "./security.ts";
import type { Transports } from "./transports.ts";

/** Time that a dial may take until the handshake begins, in ms. */
export const DIAL_TIMEOUT = 10_000;
/** Average time after which a busy node is dialled again, in ms. */
const RETRY_DELAY = 500;
/** Maximum number of attempts at the addresses of a node. */
const MAX_ATTEMPTS = 10;
/** Maximum number of addresses of one node that are dialled. */
const MAX_ADDRESSES = 4;

/** The node, as its dialer uses it. */
export interface DialerOwner {
  /** Another node knows a later incarnation of this one, which has to continue above it. */
  outrank(known: number): void;
  /**
   * No address of a node led to a link. `isMisplaced` is `true` if the addresses may be wrong:
   * nobody or another node answered.
   */
  unreachable(id: NodeId, reason: string, isMisplaced: boolean): void;
}

/** Options of {@linkcode Dialer}. */
export interface DialerOptions {
  readonly transport: Transports;
  readonly clock: Clock;
  readonly random: () => number;
  readonly limits: Required<NodeLimits>;
  readonly limitHits: LimitHits;
  readonly policy: SecurityPolicy;
  readonly links: Links;
  readonly loop: LoopMonitor;
  readonly router: Router;
  readonly diagnostics: Diagnostics;
}

/** How to dial an address. */
export interface DialOptions {
  /** The node that should answer. */
  readonly expect?: NodeId;
  /** One of the IP addresses of the host. */
  readonly at?: HostAddress;
  /** `true`: if the node that answers is already within reach, the dial opens no link. */
  readonly isProbe?: boolean;
}

/** How a dial ended. */
export type DialResult =
  /** There is a link to the node, by this dial or by another one. */
  | {
    readonly type: "linked";
    readonly id: NodeId;
    /** `true` if the node was within reach before the dial. */
    readonly isKnown?: boolean;
  }
  /** The address leads to this node. */
  | {
    readonly type: "self";
    /** `true` if the connection did not leave this machine. */
    readonly isLocal: boolean;
  }
  /** A node answered, and one of the two refused the link. */
  | {
    readonly type: "refused";
    readonly refusal: Refusal;
    readonly by: "us" | "them";
  }
  /** Nothing answered, or no node. */
  | { readonly type: "failed"; readonly error: unknown };

/** Results of the handshake of a dial. */
interface Answer {
  /** The node that answered. */
  id?: NodeId;
  /** Set if the dial needs no link. */
  skip?: SkipReason | undefined;
}

/** The node is within reach already, or has to be dialled again by its id. */
type SkipReason = "known" | "unnamed";

/** Dials addresses and nodes. */
export class Dialer {
  readonly #owner: DialerOwner;
  readonly #options: DialerOptions;
  readonly #links: Links;
  readonly #limiter: DialLimiter;
  readonly #confirmed: ConfirmedAddresses;
  /** Nodes that {@linkcode Dialer.connect} is dialling. */
  readonly #wanted = new Set<NodeId>();
  /** Aborts dials whose handshake has not begun. */
  readonly #opening = new Set<AbortController>();
  readonly #end = new AbortController();
  readonly #pace: DialPace;
  #closed = false;

  constructor(owner: DialerOwner, options: DialerOptions) {
    const { links } = options;
    this.#owner = owner;
    this.#options = options;
    this.#links = links;
    this.#limiter = new DialLimiter(options);
    this.#pace = new DialPace(options);
    this.#confirmed = new ConfirmedAddresses({
      remote: (id) => links.get(id)?.connection.remote ?? null,
      fault: (address, id) => this.#faultAt(address, id),
      misplaced: (id, address, reason) =>
        options.diagnostics.warnSometimes(
          `node "${id}" announces ${address}, and does not answer there: ${reason}; ` +
            "others cannot dial it: correct its `advertise`",
          { peer: id, address, reason },
        ),
      dialable: (addresses) => this.#dialable(addresses),
    });
  }

  /** Dials an address. Never rejects. */
  async dial(
    address: Address,
    options: DialOptions = {},
  ): Promise<DialResult> {
    const { admission } = this.#links;
    this.#options.loop.start();
    const dial = admission.startDial();
    try {
      const result = await this.#dial(dial, address, options);
      if (result.type !== "refused" || !isOutdated(result)) return result;
      this.#owner.outrank(result.refusal.incarnation ?? 0);
      dial.peerId = null;
      return await this.#dial(dial, address, options);
    } catch (error) {
      return { type: "failed", error };
    } finally {
      admission.endDial(dial);
    }
  }

  /** Dials a node until there is a link, or none of its addresses answers. */
  async connect(peer: Peer): Promise<void> {
    const { id } = peer;
    if (this.#closed || this.#links.get(id) || this.#wanted.has(id)) return;
    this.#wanted.add(id);
    let results: readonly DialResult[] | null;
    try {
      results = await this.#connect(peer);
    } finally {
      this.#wanted.delete(id);
    }
    if (results !== null && !this.#closed && !this.#links.get(id)) {
      const reason = results.map(resultText).join("; ");
      this.#owner.unreachable(id, reason, results.every(isMisplaced));
    }
  }

  /** Replaces the links that were proven by a secret that is no longer accepted. */
  async renew(keyId: string): Promise<void> {
    const links = [...this.#links.values()].filter(({ proven }) =>
      proven.keyId === keyId
    );
    await Promise.all(links.map(async (link) => {
      await link.close("its secret is no longer accepted");
      await this.connect(link.peer);
    }));
  }

  /** Returns true if a node has answered at an address. */
  isConfirmed(id: NodeId, address: Address): boolean {
    return this.#confirmed.has(id, address);
  }

  /** Checks whether a linked node answers where it says. Never rejects. */
  async confirm(peer: Peer): Promise<void> {
    if (!this.#closed && this.#links.get(peer.id)) {
      await this.#confirmed.check(peer);
    }
  }

  /** A link has opened, by a dial of this node or of the other one. */
  linked({ peer, connection }: Link): void {
    this.#limiter.answered(connection.remote);
    void this.confirm(peer);
  }

  /** Ends all dials. */
  close(reason: string): void {
    this.#closed = true;
    for (const controller of this.#opening) controller.abort(new Error(reason));
    this.#end.abort();
    this.#pace.close();
  }

  /** Dials an address. If the acceptor does not answer, tries the other secrets of this node. */
  async #dial(
    dial: PendingDial,
    address: Address,
    options: DialOptions,
  ): Promise<DialResult> {
    const { security } = this.#options.policy;
    const secrets = (await security?.keyring?.keys())?.length ?? 1;
    for (let attempt = 0;; attempt++) {
      try {
        return await this.#attempt(dial, address, options, attempt);
      } catch (error) {
        const isLast = attempt + 1 >= secrets;
        if (isLast || !(error instanceof UnansweredError)) throw error;
      }
    }
  }

  async #attempt(
    dial: PendingDial,
    address: Address,
    options: DialOptions,
    attempt: number,
  ): Promise<DialResult> {
    if (this.#closed) throw new Error("this node is closing");
    const { expect } = options;
    const answer: Answer = {};
    const connection = await this.#open(address, options);
    const start = this.#options.clock.now();
    let introduced: Introduced;
    try {
      introduced = await this.#links.introduce(connection, {
        role: "dialer",
        attempt,
        admit: (peer, proven) => {
          answer.id = peer.id;
          answer.skip = this.#reasonToSkip(peer, address, options);
          return answer.skip ? skipped(peer, answer.skip) : this.#links
            .admission.admitDialed(dial, peer, connection.remote, proven);
        },
        ...(expect !== undefined && { expect }),
      }, this.#pace.patience);
    } catch (error) {
      if (isTimeout(error)) this.#pace.timedOut();
      close(connection, reasonOf(error));
      throw error;
    }
    this.#pace.took(this.#options.clock.now() - start);
    if ("peer" in introduced) {
      const { id } = introduced.peer;
      this.#confirmed.add(id, address);
      this.#links.open(connection, introduced);
      return { type: "linked", id };
    }
    this.#links.refuse(connection);
    return answer.skip === "unnamed" && answer.id !== undefined
      ? await this.#dial(dial, address, { ...options, expect: answer.id })
      : await this.#resultOf(introduced, address, connection, answer);
  }

  #reasonToSkip(
    { id }: Introduction,
    address: Address,
    { expect, isProbe = false }: DialOptions,
  ): SkipReason | undefined {
    if (isProbe && this.#options.router.nodes.has(id)) return "known";
    const { security } = this.#options.policy;
    // Only a dial that expects the node checks the name in its certificate.
    const isUnnamed = expect === undefined && security !== null &&
      security.exact && isEncrypted(address, security);
    return isUnnamed ? "unnamed" : undefined;
  }

  async #resultOf(
    refused: Refused,
    address: Address,
    connection: Connection,
    { id, skip }: Answer,
  ): Promise<DialResult> {
    const { refusal, by } = refused;
    if (refusal.code === "self") {
      const isLocal = isSameHost(connection) ||
        scopeOfRemote(connection.remote) !== "network";
      return { type: "self", isLocal };
    }
    if (id !== undefined) {
      if (skip === "known") return { type: "linked", id, isKnown: true };
      if (refusal.code === "duplicate") {
        // If both nodes dial, the connection of the other one may still be in its handshake.
        await this.#links.admission.opened(id);
        if (this.#links.get(id)) return { type: "linked", id };
      }
    }
    this.#links.reportRefusal(refused, address, true, id);
    return { type: "refused", refusal, by };
  }

  /** Opens a connection within 10 s, unless the security policy forbids the address. */
  async #open(
    address: Address,
    { expect, at }: DialOptions,
  ): Promise<Connection> {
    const { transport, policy, clock, loop } = this.#options;
    const start = clock.now();
    const failure = (reason: string, cause?: unknown): Error =>
      new Error(`Cannot connect to "${address}": ${reason}`, { cause });
    const fault = dialFault(address, policy);
    if (fault !== null) throw failure(fault);
    const controller = new AbortController();
    const { signal } = controller;
    const cancel = clock.after(DIAL_TIMEOUT, () => {
      controller.abort(failure(`no answer in ${DIAL_TIMEOUT / 1000} s`));
    });
    this.#opening.add(controller);
    const aborted = Promise.withResolvers<never>();
    signal.addEventListener("abort", () => aborted.reject(signal.reason));
    const opened = transport.connect(address, {
      signal,
      ...(expect !== undefined && { expect }),
      ...(at && { at }),
    });
    try {
      // A transport, or a plugin around it, may ignore the signal.
      return await Promise.race([opened, aborted.promise]);
    } catch (error) {
      opened.then((late) => close(late, "it was given up"), () => {});
      const isOver = isLate(error) || clock.now() - start >= DIAL_TIMEOUT;
      const blocked = isOver ? loop.explain(start) : null;
      throw blocked === null ? error : failure(blocked, error);
    } finally {
      cancel();
      this.#opening.delete(controller);
    }
  }

  /** Returns the results of the last dials, or `null` if there is a link. */
  async #connect(peer: Peer): Promise<readonly DialResult[] | null> {
    const addresses = this.#dialable(peer.addresses);
    if (addresses.length === 0) return [NO_ADDRESS];
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
      const results = await this.#dialEach(addresses, peer.id);
      if (results === null) return null;
      if (!results.some(isTemporary)) return results;
      const delay = RETRY_DELAY * (0.5 + this.#options.random());
      await pause(this.#options.clock, delay, this.#end.signal);
    }
    return [REFUSED_OFTEN];
  }

  /** Dials each address once. Returns `null` if there is a link, or no use for one. */
  async #dialEach(
    addresses: readonly Address[],
    id: NodeId,
  ): Promise<readonly DialResult[] | null> {
    await this.#pace.enter();
    try {
      const results: DialResult[] = [];
      for (const address of addresses) {
        if (this.#closed || this.#links.get(id)) return null;
        const result = await this.#dialMember(address, id);
        if (result.type === "linked") return null;
        results.push(result);
      }
      return this.#links.get(id) ? null : results;
    } finally {
      this.#pace.leave();
    }
  }

  #dialable(addresses: readonly Address[]): readonly Address[] {
    const { schemes } = this.#options.transport;
    return addresses
      .filter((address) => schemes.includes(address.split(":", 1)[0] ?? ""))
      .slice(0, MAX_ADDRESSES);
  }

  /**
   * Returns why a linked node does not answer at an address: `null` if it does, an empty
   * string if that is unknown. The dial ends as soon as it finds the link to the node.
   */
  async #faultAt(address: Address, id: NodeId): Promise<string | null> {
    if (this.#options.transport.reroutes) return "";
    await this.#pace.enter();
    try {
      if (this.#closed || !this.#links.get(id)) return "";
      const result = await this.#dialMember(address, id);
      if (result.type === "linked" && result.id === id) return null;
      const isKnown = !isTemporary(result) &&
        !this.#closed && this.#links.get(id);
      return isKnown && isMisplaced(result) ? resultText(result) : "";
    } finally {
      this.#pace.leave();
    }
  }

  async #dialMember(address: Address, id: NodeId): Promise<DialResult> {
    if (this.#links.isBanned(id, address)) {
      const reason =
        `links between the two nodes broke again and again: "${id}" is banned for now`;
      return { type: "failed", error: new RefrainedError(reason) };
    }
    if (!this.#limiter.mayDial(address)) return TOO_MANY_DIALS;
    const end = this.#limiter.start(address);
    try {
      return await this.dial(address, { expect: id });
    } finally {
      end();
    }
  }
}

/** Why this node does not dial an address, although that may be right. */
class RefrainedError extends Error {}

const TOO_MANY_DIALS: DialResult = {
  type: "failed",
  error: new RefrainedError("too many dials went to its address just now"),
};
const REFUSED_OFTEN: DialResult = {
  type: "failed",
  error: new RefrainedError("it refused again and again"),
};
const NO_ADDRESS: DialResult = {
  type: "failed",
  error: new Error("it has no address that this node can dial"),
};

/** Returns true if the other end took too long, whatever the reason. */
function isTimeout(error: unknown): boolean {
  return error instanceof TimeoutError ||
    error instanceof Error && error.cause instanceof TimeoutError;
}

function skipped({ id }: Introduction, reason: SkipReason): Refusal {
  if (reason === "known") return duplicate(id);
  return { code: "duplicate", detail: `node "${id}" is dialled by its id` };
}

/** Returns true if a later attempt may succeed. */
function isTemporary(result: DialResult): boolean {
  return result === TOO_MANY_DIALS || result.type === "refused" &&
      (result.refusal.code === "duplicate" || result.refusal.code === "busy");
}

/** Returns true if nobody or another node answered, so that the address may be wrong. */
function isMisplaced(result: DialResult): boolean {
  if (result.type === "refused") {
    return ["cluster", "unexpected"].includes(result.refusal.code);
  }
  if (result.type !== "failed") return result.type === "self";
  const { error } = result;
  const hasConnected = error instanceof UnansweredError || isUnproven(error) ||
    isTlsMismatch(error);
  return !hasConnected && !isForbidden(error) &&
    !(error instanceof RefrainedError);
}

/** Returns true if a dial has shown that nobody, or another node, is at an address. */
export function isVacant(result: DialResult): boolean {
  if (result.type === "linked") return false;
  return result.type === "failed"
    ? isRefused(result.error)
    : isMisplaced(result);
}

/** Describes how a dial ended. */
export function resultText(result: DialResult): string {
  switch (result.type) {
    case "refused":
      return result.refusal.detail;
    case "failed":
      return reasonOf(result.error);
    case "self":
      return "the address is this node's own";
    case "linked":
      return "there is a link";
  }
}
