/**
 * Admits incoming connections to the handshake, or refuses them. Connections of
 * unauthenticated peers share a limited number of slots, in total and by address. Addresses
 * of members are exempt and have their own slots, so that nobody else can lock them out.
 */
import type { Clock } from "@devts/routing";
import { TokenBucket } from "@devts/routing/clock";
import { setBounded } from "../common/bounded.ts";
import { sourceOf } from "./address.ts";
import type { LimitHits, NodeLimits } from "../limits.ts";

/** Maximum number of sources in each table: of unauthenticated peers, and of members. */
const MAX_SOURCES = 4_096;
/** Time for which an address stays exempt, in ms. */
const EXEMPT_TIME = 3_600_000;
/** Age from which a pending connection makes room for the next: enough for a handshake. */
const MIN_EVICTION_AGE = 500;
/** Time in which `banAfter` faults are forgiven, in s. */
const FAULT_WINDOW = 60;

/** Options of {@linkcode ConnectionGater}. */
export interface ConnectionGaterOptions {
  readonly clock: Clock;
  readonly limits: Required<NodeLimits>;
  readonly limitHits: LimitHits;
  /** An address or a node was banned, for this time in ms. */
  banned(who: string, time: number): void;
}

/** A slot that an incoming connection takes during its handshake. */
export interface Admission {
  /** Frees the slot. */
  leave(): void;
}

/** An incoming connection that has not authenticated yet. */
interface PendingConnection {
  readonly since: number;
  readonly evict: () => void;
}

/** Recent connections and faults of an address or a node. */
interface SourceRecord {
  readonly arrivals: TokenBucket;
  /** Has a token for each fault that does not lead to a ban yet. */
  faults: TokenBucket;
  /** Number of pending connections. */
  pending: number;
  /** Length of the last ban, in ms; 0 if there was none. */
  lastBan: number;
  bannedUntil: number;
}

/** Admits or refuses incoming connections. */
export class ConnectionGater {
  readonly #options: ConnectionGaterOptions;
  readonly #arrivals: TokenBucket;
  /** Ordered by last use. Peers choose the keys, so they are prefixed. */
  readonly #sources = new Map<string, SourceRecord>();
  /** Time at which the exemption of an address ends. */
  readonly #exempt = new Map<string, number>();
  /** Pending connections, the oldest one first. */
  readonly #pending = new Set<PendingConnection>();
  /** Number of exempt connections in the handshake. */
  #exemptCount = 0;

  constructor(options: ConnectionGaterOptions) {
    const { newConnections } = options.limits;
    this.#options = options;
    this.#arrivals = new TokenBucket(newConnections, newConnections);
  }

  /**
   * Admits an incoming connection to the handshake, or returns why not. Calls `evict` if the
   * connection has to make room for another one.
   */
  enter(remote: string, evict: () => void): Admission | string {
    const source = sourceOf(remote);
    return this.#isExempt(source)
      ? this.#enterExempt()
      : this.#enterPending(source, evict);
  }

  /** Exempts an address from limits, as a peer there has proved who it is. */
  exempt(remote: string): void {
    const source = sourceOf(remote);
    if (source === "") return;
    const until = this.#now() + EXEMPT_TIME;
    setBounded(this.#exempt, `p:${source}`, until, MAX_SOURCES);
  }

  /** Returns true if limits per address do not apply. */
  isExempt(remote: string): boolean {
    return this.#isExempt(sourceOf(remote));
  }

  /** Counts a violation of the protocol against an address. */
  fault(remote: string): void {
    const source = sourceOf(remote);
    if (source === "" || this.#isExempt(source)) return;
    this.#fault(source, this.#recordOf(`p:${source}`));
  }

  /**
   * Counts a link that broke at once, or by a violation, against its node. An id without a
   * proof may belong to another node, so the fault then counts for that address only.
   */
  faultOf(id: string, remote: string, isProven: boolean): void {
    const source = isProven ? "" : sourceOf(remote);
    const who = source === "" ? `node "${id}"` : `node "${id}" at ${source}`;
    this.#fault(who, this.#recordOf(nodeKey(id, source)));
  }

  /** Returns true if a node is banned, in general or at this address, and counts that. */
  isBanned(id: string, remote: string): boolean {
    const now = this.#now();
    const isBanned = [nodeKey(id, ""), nodeKey(id, sourceOf(remote))].some(
      (key) => (this.#sources.get(key)?.bannedUntil ?? -Infinity) > now,
    );
    if (isBanned) this.#options.limitHits.banTime++;
    return isBanned;
  }

  #fault(who: string, record: SourceRecord): void {
    if (!record.faults.take(this.#now())) this.#ban(who, record);
  }

  /** Doubles the length of the last ban, or halves it after a long time without faults. */
  #ban(who: string, record: SourceRecord): void {
    const { limits, limitHits, banned } = this.#options;
    const now = this.#now();
    const { banTime, longestBan } = limits;
    const halvings = Math.floor((now - record.bannedUntil) / longestBan);
    const next = 2 * record.lastBan / 2 ** Math.max(0, halvings);
    const time = Math.min(Math.max(banTime, next), longestBan);
    record.bannedUntil = now + time;
    record.lastBan = time;
    record.faults = this.#newFaults();
    limitHits.banAfter++;
    if (time === longestBan) limitHits.longestBan++;
    banned(who, time);
  }

  #enterExempt(): Admission | string {
    const { limits, limitHits } = this.#options;
    if (this.#exemptCount >= limits.pending) {
      limitHits.pending++;
      return "too many connections are in the handshake";
    }
    this.#exemptCount++;
    return { leave: () => void this.#exemptCount-- };
  }

  #enterPending(source: string, evict: () => void): Admission | string {
    const record = source === "" ? null : this.#recordOf(`p:${source}`);
    const reason = this.#refusal(record);
    if (reason !== null) return reason;
    const connection = { since: this.#now(), evict };
    this.#pending.add(connection);
    if (record) record.pending++;
    return {
      leave: () => {
        this.#pending.delete(connection);
        if (record) record.pending--;
      },
    };
  }

  #refusal(record: SourceRecord | null): string | null {
    const { limits, limitHits } = this.#options;
    const now = this.#now();
    if (record && record.bannedUntil > now) {
      limitHits.banTime++;
      return "its address is banned";
    }
    if (record && record.pending >= limits.pendingPerAddress) {
      limitHits.pendingPerAddress++;
      return "too many connections from its address are in the handshake";
    }
    if (record && !record.arrivals.take(now)) {
      limitHits.newPerAddress++;
      return "too many connections come from its address";
    }
    if (!this.#arrivals.take(now)) {
      limitHits.newConnections++;
      return "too many connections come";
    }
    if (this.#pending.size < limits.pending) return null;
    limitHits.pending++;
    return this.#evictOldest(now)
      ? null
      : "too many connections are in the handshake";
  }

  /** Closes the oldest pending connection, unless it has had too little time. */
  #evictOldest(now: number): boolean {
    for (const connection of this.#pending) {
      if (now - connection.since < MIN_EVICTION_AGE) return false;
      this.#pending.delete(connection);
      connection.evict();
      return true;
    }
    return false;
  }

  #isExempt(source: string): boolean {
    if (source === "local") return true;
    const until = this.#exempt.get(`p:${source}`);
    return until !== undefined && until > this.#now();
  }

  #recordOf(key: string): SourceRecord {
    const { pendingPerAddress, newPerAddress } = this.#options.limits;
    const record = this.#sources.get(key) ?? {
      arrivals: new TokenBucket(pendingPerAddress, newPerAddress),
      faults: this.#newFaults(),
      pending: 0,
      lastBan: 0,
      bannedUntil: -Infinity,
    };
    setBounded(this.#sources, key, record, MAX_SOURCES);
    return record;
  }

  /** Creates a bucket of faults. The fault that finds it empty leads to a ban. */
  #newFaults(): TokenBucket {
    const { banAfter } = this.#options.limits;
    return new TokenBucket(banAfter - 1, banAfter / FAULT_WINDOW);
  }

  #now(): number {
    return this.#options.clock.now();
  }
}

/** Returns the key of a node at a source. Neither contains spaces. */
function nodeKey(id: string, source: string): string {
  return `n:${id} ${source}`;
}
