import type { NodeId } from "@devts/routing";
import { fnv, mix } from "../common/hash.ts";
import type { Group } from "./interest_table.ts";

/** Maximum number of groups for which the round-robin position is stored. */
const TURNS = 4_096;

/** Criteria by which a group chooses a member. */
export interface Choice {
  /** The key of a sticky group, if the sender has given one. */
  readonly key?: unknown;
  /** The data of the event, which may hold the key of a sticky group. */
  readonly data?: unknown;
  /** Members that must not be chosen. */
  readonly except?: ReadonlySet<NodeId>;
}

/** Dependencies of a {@linkcode GroupBalancer}. */
export interface GroupBalancerOptions {
  readonly random: () => number;
  /** Returns the round-trip time to a node, in ms; Infinity if it is unknown. */
  latency(id: NodeId): number;
}

/** Chooses the member of a group that gets an event, by the strategy of the group. */
export class GroupBalancer {
  readonly #options: GroupBalancerOptions;
  /** Round-robin positions, by name and group. */
  readonly #turns = new Map<string, number>();

  constructor(options: GroupBalancerOptions) {
    this.#options = options;
  }

  /** Returns the chosen member; null if all members are excluded. */
  choose(name: string, group: Group, choice: Choice = {}): NodeId | null {
    const { except, key, data } = choice;
    const members = except === undefined || except.size === 0
      ? group.members
      : group.members.filter((id) => !except.has(id));
    if (members.length < 2) return members[0] ?? null;
    switch (group.of.strategy) {
      case "round-robin":
        return this.#roundRobin(`${name}\0${group.of.name}`, members);
      case "random":
        return this.#random(members);
      case "least-latency":
        return this.#fastest(members);
      case "sticky":
        return stickyMember(members, keyIn(key, data, group.of.key));
    }
  }

  #roundRobin(turn: string, members: readonly NodeId[]): NodeId | null {
    // A random first position, so that senders do not all begin with the same member.
    const at = this.#turns.get(turn) ??
      Math.floor(this.#options.random() * members.length);
    if (this.#turns.size >= TURNS && !this.#turns.has(turn)) {
      this.#turns.clear();
    }
    this.#turns.set(turn, at + 1);
    return members[at % members.length] ?? null;
  }

  #random(members: readonly NodeId[]): NodeId | null {
    const at = Math.floor(this.#options.random() * members.length);
    return members[at] ?? null;
  }

  #fastest(members: readonly NodeId[]): NodeId | null {
    let fastest: NodeId | null = null;
    let least = Infinity;
    for (const id of members) {
      const latency = this.#options.latency(id);
      if (latency >= least) continue;
      fastest = id;
      least = latency;
    }
    return fastest ?? this.#random(members);
  }
}

/**
 * Returns the member that owns a key: the one with the highest hash of id and key. If a
 * member leaves, only its own keys move (rendezvous hashing; Thaler and Ravishankar, 1998).
 */
export function stickyMember(
  members: readonly NodeId[],
  key: string,
): NodeId | null {
  let chosen: NodeId | null = null;
  let most = -1;
  const seed = fnv(key);
  for (const id of members) {
    const weight = mix(fnv(id, seed));
    if (weight > most) {
      chosen = id;
      most = weight;
    }
  }
  return chosen;
}

/** Returns the key of an event: the sender's, or else a field of the data. */
function keyIn(key: unknown, data: unknown, field: string): string {
  if (key !== undefined) return String(key);
  if (field === "" || typeof data !== "object" || data === null) return "";
  const value: unknown = Reflect.get(data, field);
  return value === undefined || typeof value === "object" ? "" : String(value);
}
