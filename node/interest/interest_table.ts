import type { NodeId } from "@devts/routing";
import {
  EVERY_NAME,
  type GroupInfo,
  keyOf,
  type Subscription,
} from "../wire/interest_messages.ts";
import { isMisspelling } from "./misspelling.ts";
import { OBSERVED, Pattern, tokensOf } from "../wire/names.ts";

/**
 * Maximum number of groups in which one node handles one name. Further groups are
 * ignored.
 */
export const MAX_GROUPS_PER_NAME = 64;

/** The handlers of a name. */
export interface NameHandlers {
  /** Nodes that get every event. */
  readonly nodes: ReadonlySet<NodeId>;
  /** Nodes among them that handle the name only because they handle all names. */
  readonly catchAll: ReadonlySet<NodeId>;
  /** Nodes that may handle the name, because they have more names than they announce. */
  readonly possible: ReadonlySet<NodeId>;
  /** Groups in which one member gets each event. */
  readonly groups: readonly Group[];
}

/** A group that handles a name. */
export interface Group {
  /** The group as its member with the smallest id announces it. All members should agree. */
  readonly of: GroupInfo;
  /** The ids of the members, sorted. */
  readonly members: readonly NodeId[];
}

/** A handled name or pattern. */
interface Entry {
  readonly name: string;
  readonly pattern: Pattern | null;
  /** The subscriptions to it by node, then by key. */
  readonly by: Map<NodeId, Map<string, Subscription>>;
}

/** Knows which node handles which names. The caller bounds its size. */
export class InterestTable {
  readonly #nodes = new Map<NodeId, Map<string, Subscription>>();
  // Keys have a prefix. Names that look like integers would otherwise collide in the hash
  // table.
  readonly #names = new Map<string, Entry>();
  readonly #patterns = new Set<Entry>();
  /** The names and patterns that nodes observe. */
  readonly #observed = new Set<Entry>();

  /** Returns true if the names of a node are known, even if there are none. */
  has(id: NodeId): boolean {
    return this.#nodes.has(id);
  }

  /** Returns true if a node has this subscription. */
  includes(id: NodeId, subscription: Subscription): boolean {
    return this.#nodes.get(id)?.has(keyOf(subscription)) ?? false;
  }

  /** Returns true if a node handles exactly this name outside groups, or has more names than it announces. */
  mayHandle(id: NodeId, name: string): boolean {
    const own = this.#nodes.get(id);
    return own !== undefined &&
      (own.has(keyOf({ name, group: null })) ||
        own.get(keyOf({ name: EVERY_NAME, group: null }))?.isPartial === true);
  }

  /** Returns the number of subscriptions of a node. */
  size(id: NodeId): number {
    return this.#nodes.get(id)?.size ?? 0;
  }

  /** Replaces the subscriptions of a node. */
  set(id: NodeId, subscriptions: Iterable<Subscription>): void {
    this.delete(id);
    this.#nodes.set(id, new Map());
    for (const subscription of subscriptions) this.add(id, subscription);
  }

  /** Adds a subscription of a node, or replaces an equal one. */
  add(id: NodeId, subscription: Subscription): void {
    const key = keyOf(subscription);
    this.remove(id, subscription);
    this.#nodes.get(id)?.set(key, subscription);
    const entry = this.#entry(subscription.name);
    const own = entry.by.get(id);
    if (own) own.set(key, subscription);
    else entry.by.set(id, new Map([[key, subscription]]));
  }

  /** Removes a subscription of a node. */
  remove(id: NodeId, subscription: Subscription): void {
    const key = keyOf(subscription);
    if (!this.#nodes.get(id)?.delete(key)) return;
    const name = `n:${subscription.name}`;
    const entry = this.#names.get(name);
    const own = entry?.by.get(id);
    own?.delete(key);
    if (!entry || own === undefined || own.size > 0) return;
    entry.by.delete(id);
    if (entry.by.size > 0) return;
    this.#names.delete(name);
    this.#patterns.delete(entry);
    this.#observed.delete(entry);
  }

  /** Removes a node and its subscriptions. */
  delete(id: NodeId): void {
    for (const subscription of [...this.#nodes.get(id)?.values() ?? []]) {
      this.remove(id, subscription);
    }
    this.#nodes.delete(id);
  }

  /** Returns true if a node observes events. */
  get isObserved(): boolean {
    return this.#observed.size > 0;
  }

  /** Returns the nodes that observe the events of a name. */
  observers(name: string): ReadonlySet<NodeId> {
    const observers = new Set<NodeId>();
    const full = OBSERVED + name;
    for (const { name: observed, pattern, by } of this.#observed) {
      const isFor = pattern?.matches(tokensOf(full)) ?? observed === full;
      if (isFor) { for (const id of by.keys()) observers.add(id); }
    }
    return observers;
  }

  /**
   * Returns a handled name that differs from this one by a typing mistake; null if there
   * is none.
   */
  similar(name: string): string | null {
    for (const { name: handled, pattern } of this.#names.values()) {
      if (pattern === null && isMisspelling(name, handled)) return handled;
    }
    return null;
  }

  /** Returns the handlers of a name. */
  find(name: string): NameHandlers {
    const nodes = new Set<NodeId>();
    const catchAll = new Set<NodeId>();
    const possible = new Set<NodeId>();
    const members = new Map<string, Map<NodeId, GroupInfo>>();
    for (const { name: handled, by } of this.#entriesFor(name)) {
      for (const [id, subscriptions] of by) {
        let taken = 0;
        for (const { group, isPartial } of subscriptions.values()) {
          if (isPartial) possible.add(id);
          else if (group === null) {
            if (handled !== EVERY_NAME) catchAll.delete(id);
            else if (!nodes.has(id)) catchAll.add(id);
            nodes.add(id);
          } else if (taken++ < MAX_GROUPS_PER_NAME) {
            const key = `g:${group.name}`;
            const known = members.get(key);
            if (known) known.set(id, group);
            else members.set(key, new Map([[id, group]]));
          }
        }
      }
    }
    const groups: Group[] = [];
    for (const by of members.values()) {
      const ids = [...by.keys()].sort();
      const of = by.get(ids[0] ?? "");
      if (of) groups.push({ of, members: ids });
    }
    for (const id of nodes) possible.delete(id);
    return { nodes, catchAll, possible, groups };
  }

  *#entriesFor(name: string): Generator<Entry> {
    const entry = this.#names.get(`n:${name}`);
    if (entry !== undefined && entry.pattern === null) yield entry;
    if (this.#patterns.size === 0) return;
    const tokens = tokensOf(name);
    for (const entry of this.#patterns) {
      if (entry.pattern?.matches(tokens)) yield entry;
    }
  }

  #entry(name: string): Entry {
    const key = `n:${name}`;
    let entry = this.#names.get(key);
    if (entry) return entry;
    entry = { name, pattern: Pattern.of(name), by: new Map() };
    this.#names.set(key, entry);
    if (name.startsWith(OBSERVED)) this.#observed.add(entry);
    else if (entry.pattern !== null) this.#patterns.add(entry);
    return entry;
  }
}
