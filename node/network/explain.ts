import type { Address } from "@devts/transport";
import type {
  Clock,
  ExplainingRouter,
  LinkState,
  Membership,
  NodeId,
  NodeState,
  RouteExplanation,
  RouteKind,
  RoutePath,
  Router,
  SuspectingMembership,
  Topology,
  TopologyLink,
  TopologyNode,
  TopologyRouter,
} from "@devts/routing";
import type { PeerHistory, PeerProblem } from "./peer_history.ts";
import type { Link } from "./link.ts";
import type { Links } from "./links.ts";

/** The route that a message to a node would take now, and the reason. */
export interface Explanation {
  /** The recipient. */
  readonly target: NodeId;
  /** `true` if a message can be sent. If not, `send` rejects with a `NodeUnreachableError`. */
  readonly isReachable: boolean;
  /** Kind of the route; `self` if the message stays on this node. */
  readonly how: RouteKind | "self";
  /** The reason for this route, or for there being none. */
  readonly why: string;
  /** At most three routes that the router knows. It would take the first one. */
  readonly ways: readonly RoutePath[];
  /** Links of this node that the message could take: the first one of each route, or all. */
  readonly links: readonly LinkReport[];
  /** State of the target in the cluster; `null` if this node does not know it. */
  readonly state: NodeState | null;
  /** The last failure on the way to the target. */
  readonly lastError: PastError | null;
  /** Entry nodes without a link. An unreachable target may be behind them. */
  readonly unanswered: readonly {
    /** The address that `join` was given. */
    readonly address: Address;
    /** How the last dial ended; `null` while the first one is running. */
    readonly reason: string | null;
  }[];
}

/** A link of this node. */
export interface LinkReport {
  /** The node at its other end. */
  readonly to: NodeId;
  /** State of the link. */
  readonly state: LinkState;
  /** Address of the other end, as this end sees it. */
  readonly remote: Address;
  /** Time since the link opened, in ms. */
  readonly age: number;
  /** Number of bytes that wait to be sent. */
  readonly queued: number;
  /** Measured round trip, in ms; `null` if the router measures none. */
  readonly roundTrip: number | null;
  /** The last failure of this link, or of an earlier one to the same node. */
  readonly lastError: PastError | null;
}

/** A failure in the past. */
export interface PastError {
  /** Description of the failure. */
  readonly reason: string;
  /** Time since the failure, in ms. */
  readonly age: number;
}

/** The parts of a node that explanations read. */
export interface ExplainerParts {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly history: PeerHistory;
  readonly router: Router;
  readonly membership: Membership;
  readonly links: Links;
  readonly bootstrap: {
    /** Returns the seeds that lead to no linked node, and why. */
    unanswered(): Explanation["unanswered"];
  };
}

/** Explains the route to a node, and builds the topology that a node knows. */
export class Explainer {
  readonly #parts: ExplainerParts;

  constructor(parts: ExplainerParts) {
    this.#parts = parts;
  }

  /** Returns the route that a message to a node would take now. */
  explain(target: NodeId): Explanation {
    const { self, router, history } = this.#parts;
    const route = target === self ? null : this.#routeTo(target);
    const isReachable = route === null || router.nodes.has(target);
    return {
      target,
      isReachable,
      how: route?.how ?? "self",
      why: route?.why ?? "it is this node",
      ways: route?.ways ?? [],
      links: route === null ? [] : this.#linksOf(route),
      state: this.#stateOf(target),
      lastError: this.#past(history.errorOf(target)),
      unanswered: isReachable ? [] : this.#parts.bootstrap.unanswered(),
    };
  }

  /** Returns the nodes and links that this node knows. */
  topology(): Topology {
    const { self, router, membership, history } = this.#parts;
    const map = isMapping(router) ? router.topology() : null;
    const ids = new Set([self, ...membership.members.keys(), ...router.nodes]);
    for (const { peer } of this.#parts.links.values()) ids.add(peer.id);
    for (const id of map?.nodes ?? []) ids.add(id);
    for (const id of history.formerMembers()) ids.add(id);
    const links = new Map<string, TopologyLink>();
    for (const { a, b, cost = null } of map?.links ?? []) {
      links.set(`${a} ${b}`, { a, b, source: "told", cost, state: "open" });
    }
    for (const link of this.#parts.links.values()) {
      const { id } = link.peer;
      const [a, b] = self < id ? [self, id] : [id, self];
      const cost = links.get(`${a} ${b}`)?.cost ?? null;
      const { state } = link;
      links.set(`${a} ${b}`, { a, b, source: "own", cost, state });
    }
    return {
      self,
      nodes: [...ids].map((id) => this.#node(id, map === null)),
      links: [...links.values()],
    };
  }

  /** Returns the links of this node. `latency` returns a round trip in ms, or Infinity. */
  links(latency: (id: NodeId) => number): LinkReport[] {
    return [...this.#parts.links.values()].map((link) => {
      const roundTrip = latency(link.peer.id);
      return this.#report(link, roundTrip === Infinity ? undefined : roundTrip);
    });
  }

  #node(id: NodeId, isRouted: boolean): TopologyNode {
    const { self, router } = this.#parts;
    const isReachable = id === self || router.nodes.has(id);
    // If the router has a map, the topology has the links themselves.
    const [route] = isRouted && isReachable && isExplaining(router)
      ? router.explain(id).ways
      : [];
    const next = route?.nodes[1];
    const via = next === undefined || next === id ? null : next;
    return { id, state: this.#stateOf(id) ?? "stranger", isReachable, via };
  }

  #stateOf(id: NodeId): NodeState | null {
    const { self, membership, router, history } = this.#parts;
    if (id === self) return "self";
    if (membership.members.has(id)) {
      const isSuspect = isDoubting(membership) && membership.doubts(id);
      return isSuspect ? "suspect" : "alive";
    }
    return history.leaveOf(id) ?? (router.nodes.has(id) ? "stranger" : null);
  }

  #routeTo(target: NodeId): RouteExplanation {
    const { self, router } = this.#parts;
    if (isExplaining(router)) return router.explain(target);
    const why = "this router does not say which route it takes";
    for (const { peer } of this.#parts.links.values()) {
      if (peer.id !== target) continue;
      const ways = [{ nodes: [self, target], isWhole: true }];
      return { how: "link", why: "there is a link to it", ways };
    }
    return router.nodes.has(target)
      ? { how: "next-hop", why, ways: [] }
      : { how: "none", why: "the router knows no route to it", ways: [] };
  }

  #linksOf({ how, ways }: RouteExplanation): LinkReport[] {
    const roundTrips = new Map(
      ways.map(({ nodes, roundTrip }) => [`n:${nodes[1]}`, roundTrip]),
    );
    const reports: LinkReport[] = [];
    for (const link of this.#parts.links.values()) {
      const key = `n:${link.peer.id}`;
      if (how !== "flood" && !roundTrips.has(key)) continue;
      reports.push(this.#report(link, roundTrips.get(key)));
    }
    return reports;
  }

  #report(link: Link, roundTrip: number | undefined): LinkReport {
    const { clock, history } = this.#parts;
    const { peer, state, queued, connection, since } = link;
    return {
      to: peer.id,
      state,
      remote: connection.remote,
      age: clock.now() - since,
      queued,
      roundTrip: roundTrip ?? null,
      lastError: this.#past(history.errorOf(peer.id)),
    };
  }

  #past(problem: PeerProblem | null): PastError | null {
    if (problem === null) return null;
    const { reason, at } = problem;
    return { reason, age: this.#parts.clock.now() - at };
  }
}

const ROUTE_TEXTS: Readonly<Record<Explanation["how"], string>> = {
  "self": "stays on this node",
  "link": "goes over the link",
  "route": "goes through others",
  "next-hop": "goes to a neighbour that knows the route",
  "flood": "goes to all neighbours",
  "server": "goes through a server",
  "wait": "waits for a route",
  "none": "cannot be sent",
};

/**
 * Formats an explanation as text: a sentence, then a line for each route, link and error.
 *
 * @example
 * ```ts
 * import { createNode, explanationText } from "@devts/devts";
 * import { assertEquals } from "@std/assert";
 *
 * await using node = createNode({ cluster: "demo", id: "ada" });
 * assertEquals(
 *   explanationText(node.explain("bob")),
 *   'A message to "bob" cannot be sent: it is no member, and there is no link to it',
 * );
 * ```
 */
export function explanationText(explanation: Explanation): string {
  const { target, how, why, ways, links, state, lastError, unanswered } =
    explanation;
  return [
    `A message to "${target}" ${ROUTE_TEXTS[how]}: ${why}`,
    ...ways.map((way, at) => `${at === 0 ? "route:" : "or:"} ${wayText(way)}`),
    ...state === null || state === "self" ? [] : [`target: ${state}`],
    ...links.map(linkText),
    ...lastError === null ? [] : [`last error: ${pastText(lastError)}`],
    ...unanswered.map(({ address, reason }) =>
      `entry node "${address}": ${reason ?? "being dialled"}`
    ),
  ].join("\n  ");
}

function wayText({ nodes, isWhole, cost }: RoutePath): string {
  const last = nodes.at(-1) ?? "";
  const known = nodes.slice(0, -1).join(" → ");
  const arrow = isWhole ? "→" : "⇢";
  const note = cost === undefined ? "" : ` (cost ${cost})`;
  return `${known} ${arrow} ${last}${note}`;
}

function linkText(link: LinkReport): string {
  const { to, state, remote, age, queued, roundTrip, lastError } = link;
  const parts = [
    `${state}, up for ${duration(age)}`,
    `${queued} bytes queued`,
    ...roundTrip === null ? [] : [`round trip ${duration(roundTrip)}`],
    ...lastError === null ? [] : [`last error ${pastText(lastError)}`],
  ];
  return `link to "${to}" at ${remote}: ${parts.join(", ")}`;
}

function pastText({ reason, age }: PastError): string {
  return `${duration(age)} ago: ${reason}`;
}

function duration(ms: number): string {
  return ms < 1000 ? `${Math.round(ms)} ms` : `${(ms / 1000).toFixed(1)} s`;
}

function isExplaining(router: Router): router is ExplainingRouter {
  return "explain" in router && typeof router.explain === "function";
}

function isMapping(router: Router): router is TopologyRouter {
  return "topology" in router && typeof router.topology === "function";
}

function isDoubting(
  membership: Membership,
): membership is SuspectingMembership {
  return "doubts" in membership && typeof membership.doubts === "function";
}
