/**
 * Decides which nodes get an event.
 *
 * `Topics` holds the encoded names of events with their cached recipients. `Targets` holds
 * the single nodes to which events are sent. `RecipientSelector` finds the recipients of a
 * name, and lets groups choose one member for each event.
 */
import type { NodeId, Router } from "@devts/routing";
import { listed } from "../common/options.ts";
import type { Answerer } from "../events/caller.ts";
import {
  CHOSEN_BY_NETWORK,
  fits,
  type GroupChoice,
  shortened,
  writeChosenByNetwork,
  writeGroupChoices,
} from "../wire/group_choice.ts";
import { type Choice, GroupBalancer } from "./groups.ts";
import type { Interest } from "./interest.ts";
import type { Group } from "./interest_table.ts";
import { encodeName, Pattern } from "../wire/names.ts";
import {
  ALL_OTHERS,
  NOBODY,
  type Target,
  THIS_NODE,
} from "../events/target.ts";
import type { RequestTarget } from "../events/requests.ts";
import type { Peers } from "../network/peers.ts";
import type { Service } from "../service.ts";

/** Maximum number of cached names. A full cache is cleared. */
const MAX_TOPICS = 4_096;
/** Maximum number of ids in a message. */
const MAX_IDS = 5;
/** Maximum number of cached sets of nodes. */
const MAX_TARGETS = 1_024;
/** Maximum number of cached combinations of group members per name. */
const MAX_COMBINATIONS = 1_024;

const EMPTY_PAYLOAD = new Uint8Array(0);
const NO_OBSERVERS: readonly NodeId[] = [];
const NO_QUEUES: readonly QueueGroup[] = [];

/** A name under which this node sends events. */
export interface Topic {
  readonly name: string;
  /** The encoded name. Batches recognise it by identity, so it is always the same object. */
  readonly bytes: Uint8Array;
  /** The cached recipients; null before the first event. */
  recipients: TopicRecipients | null;
  /** `true` once a node has handled the name, or a warning has said that none does. */
  needsNoWarning: boolean;
  /** Number of calls that sent an event of this name. */
  sent: number;
}

/** The recipients of one event. */
export interface Recipients {
  /** The other nodes. */
  readonly target: Target;
  /** The extras of the event for these nodes; null if there are none. */
  readonly extras: Uint8Array | null;
  /** The extras for this node; null unless a group has chosen it. */
  readonly own: Uint8Array | null;
  /** The groups whose member the network chooses. */
  readonly queues: readonly QueueGroup[];
}

/** A group whose member the network chooses, as NATS does. */
export interface QueueGroup {
  readonly target: Target;
  readonly extras: Uint8Array;
}

/** The recipients of all events of a name. */
export interface TopicRecipients {
  readonly version: number;
  /** `true` if there are other nodes and none of them can handle the name. */
  readonly isUnhandled: boolean;
  /** Other nodes that observe the events. */
  readonly observers: readonly NodeId[];
  /** The recipients of every event; null if a group chooses for each event. */
  readonly fixed: Recipients | null;
  /** The nodes that get every event; null for all other nodes. */
  readonly nodes: readonly NodeId[] | null;
  readonly groups: readonly Group[];
  /**
   * A node that has not announced its names yet; null if there is none. It gets the event
   * for all groups that this node does not know.
   */
  readonly unannounced: NodeId | null;
  /** Nodes that get the event because they may handle it. */
  readonly possible: ReadonlySet<NodeId>;
  /** Nodes that handle the event only because they handle all names. */
  readonly catchAll: ReadonlySet<NodeId>;
  /** Nodes and groups that get no event because their contract differs. */
  readonly incompatible: Incompatible;
  readonly combinations: Map<string, Recipients>;
}

/** Handlers of a name whose contract does not fit the event. */
export interface Incompatible {
  readonly nodes: readonly NodeId[];
  /** Groups without a compatible member. */
  readonly groups: readonly Group[];
}

/** The names under which this node sends events. */
export class Topics {
  readonly #topics = new Map<string, Topic>();
  #last: Topic | null = null;

  /**
   * Returns the topic of a name.
   *
   * @throws {TypeError} If the name is malformed or a pattern.
   */
  of(name: string): Topic {
    const last = this.#last;
    if (last !== null && last.name === name) return last;
    return this.#last = this.#topics.get(name) ?? this.#add(name);
  }

  /** Returns the topics that are cached. */
  all(): Iterable<Topic> {
    return this.#topics.values();
  }

  #add(name: string): Topic {
    const bytes = encodeName(name);
    if (Pattern.of(name) !== null) {
      throw new TypeError(
        `"${name}" is a pattern, and an event has one name`,
      );
    }
    if (this.#topics.size >= MAX_TOPICS) this.#topics.clear();
    const topic = {
      name,
      bytes,
      recipients: null,
      needsNoWarning: false,
      sent: 0,
    };
    this.#topics.set(name, topic);
    return topic;
  }
}

/** Holds one target object for each reachable node, with its open requests. */
export class Targets implements Service {
  readonly #id: NodeId;
  readonly #router: Router;
  readonly #peers: Peers;
  readonly #targets = new Map<NodeId, Target>();
  /** Requests of this node to itself. */
  readonly #own: RequestTarget;
  #isClosed = false;

  constructor(id: NodeId, router: Router, peers: Peers) {
    this.#id = id;
    this.#router = router;
    this.#peers = peers;
    this.#own = { id, waiting: 0 };
  }

  /** Returns the target of a node, reachable or not. */
  of(id: NodeId): Target {
    if (id === this.#id) return THIS_NODE;
    const known = this.#targets.get(id);
    if (known) return known;
    const target: Target = { to: [id], asked: { id, waiting: 0 } };
    if (this.#peers.has(id)) this.#targets.set(id, target);
    return target;
  }

  /** Returns the target of a node; null if the node is unreachable, or this one is closing. */
  find(id: NodeId): Target | null {
    if (this.#isClosed) return null;
    return id === this.#id || this.#peers.has(id) ? this.of(id) : null;
  }

  /** Returns the number of open requests to a node. */
  openRequests(id: NodeId): number {
    return id === this.#id
      ? this.#own.waiting
      : this.#targets.get(id)?.asked?.waiting ?? 0;
  }

  /** Returns the counter of the open requests to a target. */
  requestsOf(target: Target): RequestTarget {
    return target.asked ?? this.#own;
  }

  /**
   * Returns the router's error for an unreachable node; null if the node is reachable.
   *
   * @param advice Returns what the program can do, or `null` if it should choose another node.
   */
  routeError(id: NodeId, advice?: (id: NodeId) => string | null): unknown {
    if (id === this.#id || this.#peers.has(id)) return null;
    try {
      this.#router.send([id], EMPTY_PAYLOAD);
    } catch (error) {
      if (
        error instanceof Error &&
        error.message.endsWith(`route to node "${id}"`)
      ) {
        error.message += `: ${advice?.(id) ?? this.#knownIds()}`;
      }
      return error;
    }
    return null;
  }

  /** Names some of the ids that the program can use. */
  #knownIds(): string {
    const { nodes } = this.#router;
    if (nodes.size === 0) {
      return "this node reaches no other; call join(), and await ready({ members: 1 })";
    }
    const some = listed([...nodes].slice(0, MAX_IDS));
    return `use an id of node.members, such as ${some}`;
  }

  /** Makes {@linkcode find} return null from now on. */
  close(): void {
    this.#isClosed = true;
  }

  /** Drops the target of a node, and with it the number of its open requests. */
  unreachable(id: NodeId): void {
    this.#targets.delete(id);
  }
}

/** Dependencies of a {@linkcode RecipientSelector}. */
export interface RecipientSelectorOptions {
  readonly id: NodeId;
  readonly random: () => number;
  readonly interest: Interest;
  readonly peers: Peers;
  /** Returns true if the network can choose members of groups. */
  queues(): boolean;
  /** Returns true for events of the program, which nodes may observe. */
  isObservable(name: string): boolean;
  /** Returns true if the contract of a node does not fit the events of a name. */
  isIncompatible(id: NodeId, name: string): boolean;
  /** The `EventReports` of the node. */
  readonly reports?: { alone(name: string): void };
}

/**
 * Finds the recipients of an event: the nodes that handle its name, one member of each group
 * that does, and the nodes that have not announced their names yet.
 */
export class RecipientSelector implements Service {
  readonly #options: RecipientSelectorOptions;
  readonly #groups: GroupBalancer;
  readonly #targets = new Map<string, Target>();
  readonly #peers: Peers;
  #isFresh = false;
  #version = 0;
  /** Other nodes that have not announced their names. */
  #unannounced: readonly NodeId[] = [];

  constructor(options: RecipientSelectorOptions) {
    this.#options = options;
    this.#peers = options.peers;
    this.#groups = new GroupBalancer({
      random: options.random,
      latency: (id) =>
        id === options.id ? 0 : options.interest.latencies.of(id),
    });
  }

  /** Reads the routes again before the next event, because they may have changed. */
  refreshLater(): void {
    this.#isFresh = false;
  }

  /** Finds the recipients of every name again, for example after a contract has arrived. */
  invalidate(): void {
    this.#options.interest.version++;
    this.refreshLater();
  }

  /** Finds the recipients of every name again. */
  reachable(): void {
    this.invalidate();
  }

  /** Finds the recipients of every name again. */
  unreachable(): void {
    this.invalidate();
  }

  /** Finds the recipients of every name again, without the node that left. */
  left(): void {
    this.invalidate();
  }

  /** Returns true if a node observes events. */
  get isObserved(): boolean {
    return this.#options.interest.table.isObserved;
  }

  /** Returns the recipients of an event. Sticky groups choose by `key`, or else by `data`. */
  of(topic: Topic, data: unknown, key: unknown): Recipients {
    const found = this.ofTopic(topic);
    return found.fixed ?? this.#choose(topic.name, found, { data, key });
  }

  /** Returns the recipients of all events of a name. */
  ofTopic(topic: Topic): TopicRecipients {
    if (!this.#isFresh) this.#refresh();
    const { recipients } = topic;
    if (recipients !== null && recipients.version === this.#version) {
      return recipients;
    }
    return topic.recipients = this.#find(topic);
  }

  /**
   * Returns the nodes to which a request for many is sent: those that would get an event,
   * as {@linkcode of} says. Each comes with the extras that name its chosen groups.
   */
  toAsk(topic: Topic, choice: Choice): ReadonlyMap<NodeId, Uint8Array | null> {
    const { id } = this.#options;
    const found = this.ofTopic(topic);
    const { nodes, groups, unannounced, incompatible } = found;
    const chosen: GroupChoice[] = [];
    for (const { of } of [...groups, ...incompatible.groups]) {
      const member = this.chooseMember(topic.name, of.name, choice);
      if (member !== null) chosen.push([of.name, member]);
    }
    if (unannounced !== null) chosen.push(["", unannounced]);
    const named = withRoom(chosen, found);
    const extras = named.length === 0 ? null : writeGroupChoices(named, false);
    const others = [...nodes ?? this.#peers.nodes, ...incompatible.nodes];
    const asked = new Map(others.map((node) => [node, extras]));
    for (const [, member] of named) {
      asked.set(
        member,
        member === id ? writeGroupChoices(named, true) : extras,
      );
    }
    return asked;
  }

  /**
   * Chooses a node for a request that any can answer: the member of a group by its strategy, or
   * else the nearest node with a handler outside groups. Nodes that only handle all names come
   * last. `handlesItself`: this node has a handler outside groups.
   */
  anyOf(
    topic: Topic,
    choice: Choice,
    handlesItself: boolean,
  ): Answerer | null {
    const { id } = this.#options;
    const { nodes, groups, catchAll } = this.ofTopic(topic);
    for (const { of } of groups) {
      const node = this.chooseMember(topic.name, of.name, choice);
      if (node === null) continue;
      return { node, groups: writeGroupChoices([[of.name, node]], true) };
    }
    if (handlesItself && choice.except?.has(id) !== true) {
      return { node: id, groups: null };
    }
    const others = [...nodes ?? this.#peers.nodes];
    const of = { name: "", strategy: "least-latency", key: "" } as const;
    for (
      const members of [
        others.filter((one) => !catchAll.has(one)),
        others.filter((one) => catchAll.has(one)),
      ]
    ) {
      const node = this.#groups.choose(topic.name, { of, members }, choice);
      if (node !== null) return { node, groups: null };
    }
    return null;
  }

  /** Returns the other nodes that handle a name, in a group or not. */
  handlersOf(name: string): ReadonlySet<NodeId> {
    const { nodes, groups } = this.#options.interest.table.find(name);
    const all = [...nodes, ...groups.flatMap(({ members }) => members)];
    return new Set(all.filter((id) => this.#isReachable(id)));
  }

  /** Returns true if this node reaches another one, but does not know its handlers yet. */
  isUnannounced(id: NodeId): boolean {
    return this.#isReachable(id) && !this.#options.interest.knows(id);
  }

  /** Returns the other nodes that have announced what they handle, and do not handle a name. */
  nodesWithout(name: string): ReadonlySet<NodeId> {
    const handlers = this.handlersOf(name);
    const others = [...this.#peers.nodes].filter((id) =>
      this.#isReachable(id) && this.#options.interest.knows(id)
    );
    return new Set(others.filter((id) => !handlers.has(id)));
  }

  /**
   * Chooses a member of a group that handles a name. This node may be chosen, too. Returns
   * null if there is no member, or if `choice` excludes all of them.
   */
  chooseMember(
    name: string,
    group: string,
    choice: Choice = {},
  ): NodeId | null {
    const { groups } = this.#options.interest.table.find(name);
    const known = groups.find(({ of }) => of.name === group);
    if (known === undefined) return null;
    const reachable = this.#reachable(known);
    const compatible = this.#compatible(name, reachable);
    return this.#groups.choose(name, compatible, choice) ??
      (compatible === reachable
        ? null
        : this.#groups.choose(name, reachable, choice));
  }

  #refresh(): void {
    const { interest } = this.#options;
    this.#peers.refresh();
    this.#isFresh = true;
    this.#version = interest.version;
    this.#unannounced = [...this.#peers.nodes].filter((id) =>
      !interest.knows(id)
    );
  }

  #find(topic: Topic): TopicRecipients {
    const { name } = topic;
    const { interest } = this.#options;
    const handlers = interest.table.find(name);
    const nodes: NodeId[] = [];
    const incompatible: { nodes: NodeId[]; groups: Group[] } = {
      nodes: [],
      groups: [],
    };
    let unannounced: NodeId | null = null;
    const possible = new Set([...handlers.possible, ...this.#unannounced]);
    const others = this.#peers.nodes;
    if (others.size === 0 && this.#options.isObservable(name)) {
      this.#options.reports?.alone(name);
    }
    for (const id of new Set([...possible, ...handlers.nodes])) {
      if (!this.#isReachable(id)) continue;
      if (this.#options.isIncompatible(id, name)) {
        incompatible.nodes.push(id);
        continue;
      }
      if (!interest.knows(id)) unannounced ??= id;
      nodes.push(id);
    }
    const groups: Group[] = [];
    for (const each of handlers.groups) {
      const group = this.#reachable(each);
      const compatible = this.#compatible(name, group);
      if (compatible.members.length > 0) groups.push(compatible);
      else if (group.members.length > 0) incompatible.groups.push(group);
    }
    const observers = this.isObserved && this.#options.isObservable(name)
      ? [...interest.table.observers(name)].filter((id) =>
        this.#isReachable(id) && !this.#options.isIncompatible(id, name)
      )
      : NO_OBSERVERS;
    const isHandled = handlers.nodes.size + handlers.groups.length > 0;
    if (isHandled) topic.needsNoWarning = true;
    const isFixed = groups.length === 0 && unannounced === null;
    const toAll = nodes.length === others.size ? null : nodes;
    return {
      version: this.#version,
      observers,
      isUnhandled: !isHandled && possible.size === 0 && others.size > 0,
      fixed: isFixed
        ? {
          target: this.#targetOf(toAll),
          extras: null,
          own: null,
          queues: NO_QUEUES,
        }
        : null,
      nodes: toAll,
      groups,
      unannounced,
      possible,
      catchAll: handlers.catchAll,
      incompatible,
      combinations: new Map(),
    };
  }

  #reachable({ of, members }: Group): Group {
    const { id } = this.#options;
    return {
      of,
      members: members.filter((one) => one === id || this.#isReachable(one)),
    };
  }

  #isReachable(id: NodeId): boolean {
    return this.#peers.nodes.has(id) && !this.#peers.hasLeft(id);
  }

  /** Returns a group without its incompatible members: the same object if there are none. */
  #compatible(name: string, group: Group): Group {
    const { isIncompatible } = this.#options;
    const members = group.members.filter((one) => !isIncompatible(one, name));
    return members.length === group.members.length
      ? group
      : { of: group.of, members };
  }

  #choose(name: string, found: TopicRecipients, choice: Choice): Recipients {
    const chosen: GroupChoice[] = [];
    for (const group of found.groups) {
      const member = this.#isQueue(group)
        ? CHOSEN_BY_NETWORK
        : this.#groups.choose(name, group, choice);
      if (member !== null) chosen.push([group.of.name, member]);
    }
    if (found.unannounced !== null) chosen.push(["", found.unannounced]);
    const key = chosen.map(([, member]) => member).join(" ");
    let recipients = found.combinations.get(key);
    if (recipients === undefined) {
      recipients = this.#combine(name, found, withRoom(chosen, found));
      if (found.combinations.size >= MAX_COMBINATIONS) {
        found.combinations.clear();
      }
      found.combinations.set(key, recipients);
    }
    return recipients;
  }

  /**
   * Returns true if the network chooses the member of a group. The network never chooses the
   * sender, so a group whose only member is this node is no queue.
   */
  #isQueue({ of: { strategy }, members }: Group): boolean {
    if (!this.#options.queues()) return false;
    if (strategy !== "round-robin" && strategy !== "random") return false;
    return members.some((member) => member !== this.#options.id);
  }

  #combine(
    name: string,
    { nodes }: TopicRecipients,
    chosen: readonly GroupChoice[],
  ): Recipients {
    const { id } = this.#options;
    const members = chosen.map(([, member]) => member)
      .filter((member) => member !== CHOSEN_BY_NETWORK);
    const all = nodes === null
      ? null
      : [...new Set([...nodes, ...members.filter((one) => one !== id)])];
    return {
      target: this.#targetOf(all),
      extras: writeGroupChoices(chosen, false),
      own: members.includes(id) ? writeGroupChoices(chosen, true) : null,
      queues: chosen.filter(([, member]) => member === CHOSEN_BY_NETWORK)
        .map(([group]) => ({
          target: { to: [`${group} ${name}`], queue: { group, name } },
          extras: writeChosenByNetwork(group),
        })),
    };
  }

  /** Returns the target for a set of nodes: the same object for the same set. */
  #targetOf(nodes: readonly NodeId[] | null): Target {
    if (nodes === null || nodes.length === this.#peers.nodes.size) {
      return ALL_OTHERS;
    }
    if (nodes.length === 0) return NOBODY;
    const sorted = [...nodes].sort();
    const key = sorted.join(" ");
    let target = this.#targets.get(key);
    if (target === undefined) {
      target = { to: sorted };
      if (this.#targets.size >= MAX_TARGETS) this.#targets.clear();
      this.#targets.set(key, target);
    }
    return target;
  }
}

/** Shortens the choices of groups if the extras of an event have no room for them. */
function withRoom(
  chosen: readonly GroupChoice[],
  { groups }: TopicRecipients,
): readonly GroupChoice[] {
  if (fits(chosen)) return chosen;
  const single = new Set<string>();
  for (const { of, members } of groups) {
    if (members.length === 1) single.add(of.name);
  }
  return shortened(chosen, (group) => single.has(group));
}
