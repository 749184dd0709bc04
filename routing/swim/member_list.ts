import { NodeMap } from "../common/node_map.ts";
import { MemberEntry } from "./member_entry.ts";
import type { NodeId, Peer } from "../types.ts";

/** Number of removed members that may stay in the probe order. */
const MAX_SPARE = 64;

/**
 * The members, in the order in which they are probed.
 *
 * Members that this node has never received a message of have a probe order of their
 * own, and are no helpers. Made-up members can therefore not delay the probes of real
 * ones.
 */
export class MemberList {
  readonly members = new NodeMap<Peer>();
  readonly #entries = new NodeMap<MemberEntry>();
  readonly #heard: MemberEntry[] = [];
  /** The others, in probe order. */
  readonly #unheard = new Set<MemberEntry>();
  #routeless = 0;
  readonly #random: () => number;
  /** Members in probe order, and the index of the next one. */
  #order: MemberEntry[] = [];
  #next = 0;
  #serials = 0;
  #digest = 0;
  /** Time of the last change, which `MemberStates` sets. */
  changedAt = 0;

  constructor(random: () => number) {
    this.#random = random;
  }

  /** Number of members. */
  get size(): number {
    return this.#entries.size;
  }

  /** Number of members without a route. */
  get routeless(): number {
    return this.#routeless;
  }

  /** Number of the other members. */
  get routed(): number {
    return this.#entries.size - this.#routeless;
  }

  /** Counts the members that were heard and that match. */
  countHeard(isOf: (id: NodeId) => boolean): number {
    let count = 0;
    for (const { id } of this.#heard) if (isOf(id)) count++;
    return count;
  }

  /**
   * A number that two nodes share if they know the same members under the same
   * incarnations.
   */
  get digest(): number {
    return this.#digest;
  }

  get(id: NodeId): MemberEntry | undefined {
    return this.#entries.get(id);
  }

  /** The members in the order in which they were added. */
  values(): MapIterator<MemberEntry> {
    return this.#entries.values();
  }

  /**
   * Adds a member. `confirmedBy` names those whose reports admitted it without a route.
   */
  add(peer: Peer, confirmedBy: readonly NodeId[] = []): MemberEntry {
    const entry = new MemberEntry(peer, ++this.#serials);
    entry.confirmedBy = confirmedBy;
    if (entry.isRouteless) this.#routeless++;
    this.#unheard.add(entry);
    this.#entries.set(peer.id, entry);
    this.members.set(peer.id, peer);
    this.#digest ^= digestOf(peer);
    return entry;
  }

  /**
   * Records the first message of a member, and adds it at a random place of the probe
   * order.
   */
  markHeard(entry: MemberEntry): void {
    if (entry.isHeard || entry.isRemoved) return;
    entry.isHeard = true;
    this.#unheard.delete(entry);
    if (entry.isRouteless) this.#routeless--;
    entry.confirmedBy = [];
    entry.index = this.#heard.length;
    this.#heard.push(entry);
    if (this.#order.length > 2 * this.#heard.length + MAX_SPARE) {
      this.#compact();
    }
    const rest = this.#order.length - this.#next;
    const at = this.#next + Math.floor(this.#random() * (rest + 1));
    this.#order.splice(at, 0, entry);
  }

  /** Replaces the record of a member. */
  replace(entry: MemberEntry, peer: Peer): void {
    this.#digest ^= digestOf(entry.peer) ^ digestOf(peer);
    entry.replace(peer);
    this.members.set(peer.id, peer);
  }

  remove(entry: MemberEntry): void {
    entry.isRemoved = true;
    this.#entries.delete(entry.id);
    this.members.delete(entry.id);
    this.#digest ^= digestOf(entry.peer);
    if (entry.isRouteless) this.#routeless--;
    if (this.#unheard.delete(entry)) return;
    const last = this.#heard.pop();
    if (last === undefined || last === entry) return;
    this.#heard[entry.index] = last;
    last.index = entry.index;
  }

  /** Drops members that were probed in this round or removed. */
  #compact(): void {
    this.#order = this.#order.slice(this.#next).filter(({ isRemoved }) =>
      !isRemoved
    );
    this.#next = 0;
  }

  /**
   * Returns the members that only this one had reported, and removes it from the
   * reports of others.
   */
  withdrawReports(of: NodeId): MemberEntry[] {
    const withdrawn: MemberEntry[] = [];
    for (const entry of this.#unheard) {
      if (!entry.confirmedBy.includes(of)) continue;
      const rest = entry.confirmedBy.filter((id) => id !== of);
      if (rest.length === 0) withdrawn.push(entry);
      else entry.confirmedBy = rest;
    }
    return withdrawn;
  }

  /**
   * Returns the next member to probe. Each is probed once per round, in a new random
   * order.
   */
  next(): MemberEntry | null {
    for (;;) {
      if (this.#next >= this.#order.length) {
        if (this.#heard.length === 0) return null;
        this.#order = shuffled(this.#heard, this.#random);
        this.#next = 0;
      }
      const entry = this.#order[this.#next++];
      if (entry !== undefined && !entry.isRemoved) return entry;
    }
  }

  /** Returns the next member to probe of those that were never heard. */
  nextUnheard(): MemberEntry | null {
    for (const entry of this.#unheard) {
      this.#unheard.delete(entry);
      this.#unheard.add(entry);
      return entry;
    }
    return null;
  }

  /** Returns a random member that was heard. */
  anyHeard(): MemberEntry | null {
    return this.#heard[Math.floor(this.#random() * this.#heard.length)] ?? null;
  }

  /**
   * Offers random members that were heard until `count` were taken. Gives up after `3 *
   * count + 3` tries.
   */
  pickRandom(count: number, take: (entry: MemberEntry) => boolean): void {
    const offered = new Set<MemberEntry>();
    let taken = 0;
    for (let tries = 3 * count + 3; tries > 0 && taken < count; tries--) {
      const entry = this.anyHeard();
      if (entry === null || offered.size === this.#heard.length) return;
      if (offered.has(entry)) continue;
      offered.add(entry);
      if (take(entry)) taken++;
    }
  }
}

/** Returns the part of a node in the digest. */
export function digestOf({ id, incarnation }: Peer): number {
  let mixed = 0x811c9dc5;
  for (let at = 0; at < id.length; at++) {
    mixed = Math.imul(mixed ^ id.charCodeAt(at), 0x01000193);
  }
  mixed = Math.imul(mixed ^ (incarnation >>> 0), 0x85ebca6b);
  mixed ^= mixed >>> 15;
  mixed = Math.imul(mixed ^ Math.floor(incarnation / 2 ** 32), 0xc2b2ae35);
  return mixed ^ (mixed >>> 13);
}

/** Returns the items in random order (Fisher and Yates). */
function shuffled<T>(items: readonly T[], random: () => number): T[] {
  const mixed: T[] = [];
  for (const item of items) {
    const at = Math.floor(random() * (mixed.length + 1));
    const moved = mixed[at];
    if (moved === undefined) mixed.push(item);
    else {
      mixed.push(moved);
      mixed[at] = item;
    }
  }
  return mixed;
}
