/**
 * Tracks the servers that share a limit, and keeps each count on the first two of its ranking.
 *
 * - **Join:** two servers that meet send each other their share. Each holds its calls until it has
 *   received its own, so that a new owner does not count from zero.
 * - **Change:** the owner sends the count to the backup, without delaying its reply.
 * - **Failure:** the backup is next in the ranking, and sends its counts to a new backup.
 * - **Drain:** a server hands off all counts, then forwards its calls.
 *
 * Counts merge idempotently, so views may differ for a while, and no server needs a vote or a lease.
 */
import type { Scope } from "@devts/node";
import { internalsOf } from "@devts/node/internal";
import { pause } from "@devts/routing/clock";
import {
  type Entry,
  isEntries,
  isSynced,
  LEAVE,
  lengthOf,
  MERGE,
  SYNC,
  type Synced,
} from "./messages.ts";
import { Ring } from "./ring.ts";
import type { CountTable } from "./table.ts";

/** Longest time for which calls wait for the counts of a new peer, in ms. */
const MAX_HOLD = 1_000;
/** Time limit for the whole share of a peer, in ms. */
const SYNC_TIMEOUT = 10_000;
/** Time limit for one batch of counts, in ms. */
const MERGE_TIMEOUT = 2_000;
/** Maximum length of a batch, in bytes. */
const MAX_BATCH = 256 * 1_024;
/** Time for which calls wait for a server that a peer has named to become a member, in ms. It may have left. */
const MEMBER_WAIT = 250;
/** Interval at which that is checked, in ms. */
const MEMBER_POLL = 20;

/** The other servers of a limit, as one node sees them. */
export class Peers {
  /** The servers that may own keys, including this one unless it is leaving or a guest. */
  ring: Ring;
  /** `true` once this node has handed off its counts. */
  hasLeft = false;
  /** Number of malformed messages. */
  malformed = 0;
  readonly #scope: Scope;
  readonly #table: CountTable;
  readonly #peers = new Set<string>();
  /** The pending requests for this node's share, by peer. */
  readonly #syncs = new Map<string, Promise<void>>();
  readonly #holds = new Set<Promise<void>>();
  /** Keys whose backup lacks a change. */
  readonly #changed = new Set<string>();
  #isReplicating = false;
  #isGuest = false;
  #leaving: Promise<void> | null = null;

  constructor(scope: Scope, table: CountTable) {
    this.#scope = scope;
    this.#table = table;
    this.ring = new Ring([scope.id]);
    scope.on(SYNC, (_, { from }) => this.#onSync(from));
    scope.on(MERGE, (data, { from }) => this.#onMerge(from, data));
    scope.on(LEAVE, (_, { from }) => void this.remove(from));
    scope.onSystem("join", ({ id }) => {
      if (this.#candidates().has(id)) this.#hold(this.#sync(id));
    });
    scope.onSystem("leave", ({ member }) => this.remove(member.id));
    scope.draining.addEventListener("abort", () => scope.hold(this.#leave()));
    scope.defer(() => this.#leave(), { isFirst: true });
    for (const id of this.#candidates()) this.#hold(this.#sync(id));
  }

  /** `true` while counts of new peers are on their way. */
  get isHolding(): boolean {
    return this.#holds.size > 0;
  }

  /** Resolves once those counts have arrived, or the wait is over. */
  async settled(): Promise<void> {
    const end = this.#scope.clock.now() + MAX_HOLD;
    while (this.isHolding && this.#scope.clock.now() < end) {
      await Promise.all([...this.#holds]);
    }
  }

  /** Finds servers that have added or closed the limit without an event, and those that have recovered. */
  refresh(): void {
    const candidates = this.#candidates();
    for (const id of this.#peers) if (!candidates.has(id)) this.remove(id);
    for (const id of candidates) if (!this.#peers.has(id)) this.#sync(id);
  }

  /** Stops using a server that has left or failed, until it answers again. */
  remove(id: string): void {
    if (!this.#peers.delete(id)) return;
    const before = this.#rebuild();
    if (this.#leaving) return;
    this.#spread(
      this.#table.keys().filter((key) => before.replicas(key).includes(id)),
    );
  }

  /** Sends a changed count to its backup. While a batch is in flight, changes gather for the next. */
  async replicate(key: string): Promise<void> {
    if (this.#peers.size === 0) return;
    this.#changed.add(key);
    if (this.#isReplicating) return;
    this.#isReplicating = true;
    while (this.#changed.size > 0) {
      const keys = [...this.#changed];
      this.#changed.clear();
      await this.#spread(keys);
    }
    this.#isReplicating = false;
  }

  /** Returns the members that run this limit and may own keys. */
  #candidates(): Set<string> {
    const internals = internalsOf(this.#scope);
    const without = internals.nodesWithout(SYNC);
    return new Set(
      this.#scope.members.keys()
        .filter((id) => !without.has(id) && !internals.isGuest(id)),
    );
  }

  /** Updates the ring, and returns the previous one. */
  #rebuild(): Ring {
    const before = this.ring;
    const isOwner = !this.#isGuest && !this.hasLeft;
    this.ring = new Ring([...this.#peers, ...isOwner ? [this.#scope.id] : []]);
    return before;
  }

  /** Adds a peer, and sends it its share. */
  #add(id: string): Promise<void> {
    this.#peers.add(id);
    this.#rebuild();
    const { ring } = this;
    const keys = this.#table.keys();
    return this.#send(
      id,
      keys.filter((key) => ring.replicas(key).includes(id)),
    );
  }

  #hold(work: Promise<void>): void {
    const { promise, resolve } = Promise.withResolvers<void>();
    const release = (): void => {
      cancel();
      this.#holds.delete(promise);
      resolve();
    };
    const cancel = this.#scope.clock.after(MAX_HOLD, release);
    this.#holds.add(promise);
    work.then(release);
  }

  /** Asks a server for this node's share. Never rejects: `refresh` retries. */
  #sync(id: string): Promise<void> {
    if (this.#leaving) return Promise.resolve();
    const sync = this.#syncs.get(id) ?? this.#requestShare(id)
      .catch(() => {})
      .finally(() => this.#syncs.delete(id));
    this.#syncs.set(id, sync);
    return sync;
  }

  async #requestShare(id: string): Promise<void> {
    const { draining } = this.#scope;
    const options = { timeout: SYNC_TIMEOUT, signal: draining };
    const reply = await this.#scope.request(id, SYNC, null, options);
    if (!isSynced(reply)) return;
    this.#isGuest = reply.isGuest;
    if (!this.#peers.has(id)) this.#add(id);
    // This node may hear of a server before the membership does, and already own some of its keys.
    for (const other of reply.peers) {
      const isKnown = other === this.#scope.id || this.#peers.has(other);
      if (!isKnown) this.#hold(this.#syncOnceMember(other));
    }
  }

  async #syncOnceMember(id: string): Promise<void> {
    const { clock, members, signal } = this.#scope;
    const end = clock.now() + MEMBER_WAIT;
    while (!members.has(id) && clock.now() < end && !signal.aborted) {
      await pause(clock, MEMBER_POLL, signal);
    }
    if (!this.#peers.has(id) && this.#candidates().has(id)) {
      await this.#sync(id);
    }
  }

  async #onSync(from: string): Promise<Synced | null> {
    if (this.#leaving) return null;
    const isGuest = internalsOf(this.#scope).isGuest(from);
    if (!isGuest) {
      // Servers ask no guest for its counts.
      this.#isGuest = false;
      if (!this.#peers.has(from)) this.#hold(this.#sync(from));
      await this.#add(from);
    }
    return { peers: [...this.#peers], isGuest };
  }

  #onMerge(from: string, data: unknown): boolean {
    if (internalsOf(this.#scope).isGuest(from)) return true;
    if (!isEntries(data)) {
      this.malformed++;
      return true;
    }
    for (const entry of data) this.#table.merge(entry);
    return this.#leaving === null;
  }

  /** Sends counts to the other servers that hold them. */
  async #spread(keys: readonly string[], ring = this.ring): Promise<void> {
    const shares = new Map<string, string[]>();
    for (const key of keys) {
      for (const id of ring.replicas(key)) {
        const share = shares.get(id) ?? [];
        if (id !== this.#scope.id) shares.set(id, share);
        share.push(key);
      }
    }
    await Promise.all([...shares].map(([id, share]) => this.#send(id, share)));
  }

  /** Sends counts in batches. Removes the peer if it fails or is leaving. */
  async #send(id: string, keys: readonly string[]): Promise<void> {
    const scope = this.#scope;
    const maxLength = Math.min(MAX_BATCH, scope.maxMessage / 2);
    for (let next = 0; next < keys.length && !this.#isGuest;) {
      const batch: Entry[] = [];
      for (let length = 0; length < maxLength && next < keys.length;) {
        const entry = this.#table.entry(keys[next++] ?? "");
        if (!entry) continue;
        batch.push(entry);
        length += lengthOf(entry);
      }
      const isKept = await scope
        .request(id, MERGE, batch, { timeout: MERGE_TIMEOUT })
        .catch(() => false);
      if (isKept !== true) return this.remove(id);
    }
  }

  #leave(): Promise<void> {
    return this.#leaving ??= this.#handOff();
  }

  async #handOff(): Promise<void> {
    // Peers that leave at the same time refuse their share, which then goes to the others.
    for (let ring: Ring | null = null; ring !== this.ring;) {
      ring = this.ring;
      await this.#spread(this.#table.keys(), new Ring(this.#peers));
    }
    this.hasLeft = true;
    this.#rebuild();
    const last = this.#spread([...this.#changed]);
    const options = { timeout: MERGE_TIMEOUT };
    await Promise.allSettled([
      last,
      ...this.#peers.values()
        .map((id) => this.#scope.request(id, LEAVE, null, options)),
    ]);
  }
}
