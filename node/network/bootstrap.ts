/**
 * Joins a cluster through the addresses that the program passes to `join`, its seeds.
 *
 * {@linkcode Bootstrap} decides when the node has joined. {@linkcode Seeds} dials the
 * addresses for as long as the node runs, since nodes behind them may start later.
 */
import type { Address } from "@devts/transport";
import type {
  ConfirmingMembership,
  Membership,
  NodeId,
  Peer,
} from "@devts/routing";
import { type CallSites, see } from "../common/call_sites.ts";
import { settledWithin } from "../drainer.ts";
import {
  ClosedError,
  isForbidden,
  isTlsMismatch,
  isUnproven,
  JoinError,
  reasonOf,
} from "../errors.ts";
import { plainAddress } from "./address.ts";
import type { DialResult } from "./dialer.ts";
import {
  joinRiskOf,
  plaintextReason,
  type SecurityPolicy,
} from "./security.ts";
import { GRACE, Seeds, type SeedsOptions } from "./seeds.ts";

/** Maximum time that `join` waits for links to the members that it learned of, in ms. */
const SETTLE_TIMEOUT = 1_500;
/** Number of unreachable nodes above which those that nobody reports are removed. */
const MAX_UNREACHABLE = 1_024;

/** Options of {@linkcode Bootstrap}. */
export interface BootstrapOptions extends SeedsOptions {
  readonly callSites: CallSites;
  readonly cluster: string;
  readonly policy: SecurityPolicy;
  /** Returns the nodes that members report, and that are no members yet. */
  candidates(): ReadonlyMap<NodeId, Peer>;
  /** Returns true if this node has refused one for its release. The log then says so. */
  hasMetOldNode(): boolean;
}

/** A dial of a seed, and how it ended. */
interface Attempt {
  readonly address: Address;
  readonly result: DialResult;
}

/** Joins a cluster, and decides when that is done. */
export class Bootstrap {
  readonly #options: BootstrapOptions;
  readonly #seeds: Seeds;
  /** Linked nodes that have sent the members that they know. */
  readonly #informants = new Set<NodeId>();
  /** Members and candidates that could not be dialled. */
  readonly #unreachable = new Set<NodeId>();
  /** Size of `#unreachable` at which it is cleaned next. */
  #maxUnreachable = MAX_UNREACHABLE;
  /** Checks whether a running `join` is done. */
  readonly #checks = new Set<() => void>();
  #closed = false;

  constructor(options: BootstrapOptions) {
    this.#options = options;
    this.#seeds = new Seeds(options);
  }

  /** Dials seeds. Resolves to the number of nodes that answered, once this node has joined. */
  async join(seeds: readonly Address[]): Promise<number> {
    const calledAt = this.#options.callSites.lineOf("entry nodes");
    const addresses = seeds.map(plainAddress);
    for (const address of addresses) this.#checkDialable(address);
    this.#warnOfRisk(addresses, calledAt);
    const dials = await Promise.all(addresses.map(async (address) => {
      const results = await this.#seeds.add(address);
      return results.map((result) => ({ address, result }));
    }));
    const attempts = dials.flat();
    if (this.#closed) throw new ClosedError("Cannot join: the node was closed");
    this.#throwMalformed(addresses, attempts);
    const entries = new Set<NodeId>();
    for (const { result } of attempts) {
      if (result.type === "linked") entries.add(result.id);
    }
    if (entries.size === 0) {
      this.#reportUnanswered(addresses, attempts, calledAt);
    } else await this.#settle(entries);
    return entries.size;
  }

  /** Returns the seeds that lead to no linked node, and why. */
  unanswered(): ReturnType<Seeds["unanswered"]> {
    return this.#seeds.unanswered();
  }

  /** A node has sent the members that it knows. Only a neighbour proves its id. */
  informed(by: NodeId): void {
    if (this.#options.isLinked(by)) this.#informants.add(by);
    this.changed();
  }

  /** A node cannot be dialled. */
  unreachable(id: NodeId): void {
    this.#unreachable.add(id);
    if (this.#unreachable.size > this.#maxUnreachable) this.#removeUnknown();
    this.changed();
  }

  /** Number of nodes that are kept because they could not be dialled. */
  get size(): number {
    return this.#unreachable.size;
  }

  /** A link has opened. */
  linked(id: NodeId): void {
    this.#unreachable.delete(id);
    this.changed();
  }

  /** A link has ended, or a member has left. */
  lost(id: NodeId): void {
    this.#unreachable.delete(id);
    if (!this.#options.isLinked(id)) {
      this.#informants.delete(id);
      this.#seeds.lost(id);
    }
    this.changed();
  }

  /** Something has changed that a `join` may wait for. */
  changed(): void {
    for (const check of this.#checks) check();
  }

  /** Stops dialling, and ends each running `join`. */
  close(): void {
    this.#closed = true;
    this.#seeds.close();
    this.changed();
  }

  /** Bounds the set, as members may report ever new nodes that do not exist. */
  #removeUnknown(): void {
    const { members, candidates } = this.#options;
    const known = new Set(candidates().keys());
    for (const { id } of members()) known.add(id);
    for (const id of this.#unreachable) {
      if (!known.has(id)) this.#unreachable.delete(id);
    }
    this.#maxUnreachable = Math.max(
      MAX_UNREACHABLE,
      2 * this.#unreachable.size,
    );
  }

  #checkDialable(address: Address): void {
    const { schemes } = this.#options.transport;
    if (schemes.includes(address.slice(0, address.indexOf(":")))) return;
    const known = schemes.map((scheme) => `"${scheme}://"`).join(", ");
    throw new TypeError(
      `Cannot join "${address}": the transport of this node knows ${known}`,
    );
  }

  /** Logs one warning if the program joins other machines, and its secret is missing. */
  #warnOfRisk(addresses: readonly Address[], calledAt: string | null): void {
    const { diagnostics, policy } = this.#options;
    for (const address of addresses) {
      const risk = joinRiskOf(address, policy);
      if (risk === null) continue;
      const line = `joins "${address}", but ${risk}${see(calledAt)}`;
      diagnostics.warnOnce("join", "without secret", line, { address });
    }
  }

  /** Throws the error of a transport that cannot parse an address. */
  #throwMalformed(
    addresses: readonly Address[],
    attempts: readonly Attempt[],
  ): void {
    for (const { result } of attempts) {
      if (result.type !== "failed" || !(result.error instanceof TypeError)) {
        continue;
      }
      for (const address of addresses) this.#seeds.remove(address);
      throw result.error;
    }
  }

  /** Throws if no later dial can succeed. Otherwise logs that this node is alone for now. */
  #reportUnanswered(
    addresses: readonly Address[],
    attempts: readonly Attempt[],
    calledAt: string | null,
  ): void {
    const { diagnostics, cluster, policy } = this.#options;
    const causes = attempts.map(({ result }) =>
      permanentReason(result, policy)
    );
    const mayStart = attempts.some(({ result }, i) =>
      result.type === "failed" && causes[i] === null
    );
    for (const [i, { address, result }] of attempts.entries()) {
      const cause = causes[i] ?? null;
      if (cause === null || mayStart && mayBeTheirs(result)) continue;
      for (const other of addresses) this.#seeds.remove(other);
      const reason = cause.replace(`Cannot connect to "${address}": `, "");
      const message = `Cannot join "${address}": ${reason}`;
      // Refusals have been logged already.
      if (result.type === "failed") {
        diagnostics.warn(message, { address, reason });
      }
      throw new JoinError(message);
    }
    if (addresses.length === 0 || this.#options.hasMetOldNode()) return;
    const reasons = new Set(
      attempts.map(({ address, result }) =>
        result.type === "failed"
          ? reasonOf(result.error)
          : `"${address}" is ${
            result.type === "self" ? "this node" : "not taking links"
          }`
      ),
    );
    const isIpv6 = attempts.some(({ address, result }) =>
      result.type === "failed" && this.#seeds.isIpv6(address)
    );
    const line =
      `no entry node answered, so it starts as the first of cluster "${cluster}" ` +
      `and goes on trying: ${[...reasons].join("; ")}` +
      (isIpv6
        ? "; over IPv6, only nodes that listen on [::] answer, not on 0.0.0.0"
        : "");
    // The other nodes may still be starting. If they do not, the seeds report that.
    const isFirst = attempts.every(({ result }) => result.type === "self");
    const address = addresses.join(" ");
    if (isFirst) diagnostics.info(line, { address });
    else {
      const advice =
        "; if a node should answer there, start it, or correct the address";
      diagnostics.warn(line + advice + see(calledAt), { address });
    }
  }

  async #settle(entries: ReadonlySet<NodeId>): Promise<void> {
    const { clock } = this.#options;
    let isPatient = true;
    const cancel = clock.after(GRACE, () => {
      isPatient = false;
      this.changed();
    });
    const isSettled = () => this.#isSettled(entries, isPatient);
    if (!isSettled()) {
      const { promise, resolve } = Promise.withResolvers<void>();
      const check = (): void => {
        if (this.#closed || isSettled()) resolve();
      };
      this.#checks.add(check);
      await settledWithin(clock, promise, SETTLE_TIMEOUT);
      this.#checks.delete(check);
    }
    cancel();
  }

  /** Returns true if entry nodes have sent the members, and each is reached or unreachable. */
  #isSettled(entries: ReadonlySet<NodeId>, isPatient: boolean): boolean {
    const { members, candidates, isLinked } = this.#options;
    const linked = [...entries].filter(isLinked);
    const informed = linked.filter((id) => this.#informants.has(id));
    const isInformed = informed.length === linked.length ||
      !isPatient && informed.length > 0;
    if (!isInformed) return false;
    for (const peer of members()) if (!this.#isTried(peer)) return false;
    for (const peer of candidates().values()) {
      if (!this.#isTried(peer)) return false;
    }
    return true;
  }

  #isTried({ id, addresses }: Peer): boolean {
    const { isReachable, addresses: ownAddresses } = this.#options;
    const canLink = addresses.length > 0 || ownAddresses().length > 0;
    return !canLink || isReachable(id) || this.#unreachable.has(id);
  }
}

const NOBODY: ReadonlyMap<NodeId, Peer> = new Map();

/** Returns the nodes that members report, and that are no members yet. */
export function candidatesOf(
  membership: Membership & Partial<ConfirmingMembership>,
): ReadonlyMap<NodeId, Peer> {
  return membership.candidates ?? NOBODY;
}

/** Returns why another dial would fail for the same reason, or `null` if it may succeed. */
function permanentReason(
  result: DialResult,
  { security }: SecurityPolicy,
): string | null {
  if (result.type === "refused" && isPermanent(result.refusal.code)) {
    return fromHere(result.refusal.detail);
  }
  if (result.type !== "failed") return null;
  const { error } = result;
  if (isTlsMismatch(error)) return plaintextReason(security);
  return isUnproven(error) || isForbidden(error) ? reasonOf(error) : null;
}

/** Returns true if the fault may be that of the other node, such as a wrong secret. */
function mayBeTheirs(result: DialResult): boolean {
  return result.type === "refused"
    ? result.refusal.code !== "conflict"
    : result.type === "failed" && !isForbidden(result.error);
}

/** Rewrites a refusal, which names the dialer and the acceptor, for the log of the dialer. */
function fromHere(detail: string): string {
  return detail.replace("the dialer", "this node")
    .replace("the acceptor's", "its").replace("the acceptor", "it")
    .replace(/it to cluster "[^"]*"$/, "$&; give both the same `cluster`");
}

function isPermanent(code: string): boolean {
  return code === "cluster" || code === "version" || code === "format" ||
    code === "conflict";
}
