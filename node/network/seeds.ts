/**
 * Dials the addresses that the program passes to `join`, for as long as the node runs.
 *
 * One address may lead to several nodes, this one included: the name of a headless service
 * has an IP address for each node, and a load balancer chooses one. So a seed has a route for
 * each IP address of its name, or a single route if the transport cannot resolve the name.
 *
 * | last dial of a route led to           | next dial                                      |
 * | ------------------------------------- | ---------------------------------------------- |
 * | a linked node that alone listens there | when that link is lost                        |
 * | a linked node, and others may be there | after 5 to 60 s                               |
 * | this node, or nobody                  | after 0.5 to 10 s                              |
 *
 * Others may be there if the node does not announce the address, or if a second one
 * announces it, too, as servers behind one public address do. No route is dialled that only
 * a listener of this node, or a member that it can reach, can answer.
 */
import type { Address, HostAddress, Transport } from "@devts/transport";
import type { Clock, NodeId, Peer } from "@devts/routing";
import { backoff } from "@devts/routing/internal";
import type { Diagnostics } from "../diagnostics.ts";
import { isLocalhost, portOf, withHost } from "./address.ts";
import { type Dialer, type DialResult, resultText } from "./dialer.ts";

/** Time that other seeds, or routes of a seed, have after one has answered, in ms. */
export const GRACE = 400;

/** Shortest and longest time until a route that led to nobody is dialled again, in ms. */
const MIN_DELAY = 1_000;
const MAX_DELAY = 10_000;
/** The same for a route that leads to a linked node, and perhaps to others. */
const MIN_PROBE_DELAY = 5_000;
const MAX_PROBE_DELAY = 60_000;
/** Time after which a name whose nodes are linked is resolved again, in ms. */
const RESOLVE_INTERVAL = 10_000;
/** Maximum number of routes of one seed that are dialled at the same time. */
const MAX_DIALS = 8;
/** Maximum number of IP addresses that one name may have. */
const MAX_ROUTES = 256;
/** Time after which a seed that leads to this node alone is reported, in ms. */
const ALONE_TIMEOUT = 10_000;

/** Options of {@linkcode Seeds}. */
export interface SeedsOptions {
  readonly transport: Pick<Transport, "schemes" | "resolve">;
  readonly clock: Clock;
  readonly random: () => number;
  readonly dialer: Pick<Dialer, "dial">;
  readonly diagnostics: Diagnostics;
  /** Returns the members. */
  members(): Iterable<Peer>;
  /** Returns the addresses that this node announces. */
  addresses(): readonly Address[];
  /**
   * Returns the addresses at which only this node answers, as its transport listens there.
   */
  bound(): readonly Address[];
  /** Returns true if there is a link to a node. */
  isLinked(id: NodeId): boolean;
  /** Returns true if there is a route to a node. */
  isReachable(id: NodeId): boolean;
}

/** One place to which a seed leads. */
interface Route {
  readonly at: HostAddress | undefined;
  /** The address of the seed, with the IP address in place of the name. */
  readonly place: Address;
  /** The node that answered last. */
  id: NodeId | null;
  /** How the last dial ended; `null` before the first one. */
  last: DialResult | null;
  /** Time at which the route may be probed for other nodes. */
  nextProbe: number;
  /** Time between two probes, in ms. */
  probeDelay: number;
}

/** An address that was passed to `join`. */
interface Seed {
  readonly address: Address;
  routes: readonly Route[];
  resolvedAt: number;
  /** Time until the next dial, in ms. */
  delay: number;
  /** Time since which it has led to this node alone, or `null`. */
  aloneSince: number | null;
  isReported: boolean;
  cancel: () => void;
}

/** Dials the seeds of a node until each leads to a linked node. */
export class Seeds {
  readonly #options: SeedsOptions;
  readonly #seeds = new Map<Address, Seed>();
  #closed = false;

  constructor(options: SeedsOptions) {
    this.#options = options;
  }

  /**
   * Dials an address now, and again whenever it leads to no linked node. Resolves to the
   * results of all routes, or of those that ended within 400 ms after one led to a node.
   */
  async add(address: Address): Promise<readonly DialResult[]> {
    const known = this.#seeds.get(address);
    known?.cancel();
    const seed: Seed = known ?? {
      address,
      routes: [],
      resolvedAt: -Infinity,
      delay: MIN_DELAY,
      aloneSince: null,
      isReported: false,
      cancel: () => {},
    };
    this.#seeds.set(address, seed);
    await this.#resolve(seed);
    return await this.#dial(seed, seed.routes);
  }

  /** Returns the seeds that lead to no linked node, and how their last dials ended. */
  unanswered(): {
    readonly address: Address;
    readonly reason: string | null;
  }[] {
    return [...this.#seeds.values()].filter((seed) =>
      !this.#leadsHere(seed) &&
      !seed.routes.some((route) => this.#isLinked(route))
    ).map(({ address, routes }) => {
      const results = routes.flatMap(({ last }) => last ?? []);
      const reasons = new Set(results.map(resultText));
      return { address, reason: [...reasons].join("; ") || null };
    });
  }

  /** Returns true if an address leads to IPv6 addresses alone. */
  isIpv6(address: Address): boolean {
    const routes = this.#seeds.get(address)?.routes ?? [];
    return routes.length > 0 &&
      routes.every(({ place }) => place.includes("://["));
  }

  /** Stops dialling an address. */
  remove(address: Address): void {
    this.#seeds.get(address)?.cancel();
    this.#seeds.delete(address);
  }

  /** The link to a node has ended. Its seeds are dialled soon. */
  lost(id: NodeId): void {
    for (const seed of this.#seeds.values()) {
      if (!seed.routes.some((route) => route.id === id)) continue;
      this.#schedule(seed, this.#options.random() * this.#jitter(MIN_DELAY));
    }
  }

  /** Stops dialling. */
  close(): void {
    this.#closed = true;
    for (const seed of this.#seeds.values()) seed.cancel();
    this.#seeds.clear();
  }

  async #dial(
    seed: Seed,
    routes: readonly Route[],
  ): Promise<readonly DialResult[]> {
    const results: DialResult[] = [];
    const enough = Promise.withResolvers<void>();
    let cancel = (): void => {};
    const dials = this.#choose(routes).map(async (route) => {
      const result = await this.#dialRoute(seed, route);
      results.push(result);
      if (result.type !== "linked") return;
      cancel();
      cancel = this.#options.clock.after(GRACE, enough.resolve);
    });
    await Promise.race([Promise.all(dials), enough.promise]);
    cancel();
    const isFound = seed.routes.some((route) => this.#isLinked(route)) &&
      results.every(({ type }) => type === "linked");
    seed.delay = isFound ? MIN_DELAY : backoff(1, seed.delay, MAX_DELAY);
    this.#reportAlone(seed);
    this.#schedule(seed);
    return [...results];
  }

  async #dialRoute(seed: Seed, route: Route): Promise<DialResult> {
    const { clock, dialer } = this.#options;
    const { at, probeDelay } = route;
    const isProbe = this.#isLinked(route);
    const result = await dialer
      .dial(seed.address, { ...at && { at }, isProbe });
    route.last = result;
    if (result.type === "linked") route.id = result.id;
    const isNew = result.type === "linked" && !result.isKnown;
    route.probeDelay = isNew
      ? MIN_PROBE_DELAY
      : backoff(1, probeDelay, MAX_PROBE_DELAY);
    route.nextProbe = clock.now() + this.#jitter(route.probeDelay);
    return result;
  }

  /** Resolves the address of a seed again. Routes that remain keep their state. */
  async #resolve(seed: Seed): Promise<void> {
    const { address } = seed;
    const { transport, clock } = this.#options;
    const hosts = await transport.resolve?.(address) ?? [];
    const known = new Map(seed.routes.map((route) => [route.place, route]));
    const routeTo = (place: Address, at?: HostAddress): Route =>
      known.get(place) ?? {
        at,
        place,
        id: null,
        last: null,
        nextProbe: 0,
        probeDelay: MIN_PROBE_DELAY,
      };
    seed.resolvedAt = clock.now();
    seed.routes = hosts.length === 0 ? [routeTo(address)] : hosts
      .slice(0, MAX_ROUTES)
      .map((at) => routeTo(withHost(address, at.ip), at));
  }

  /** Chooses at most 8 routes at random. The others are dialled later. */
  #choose(routes: readonly Route[]): readonly Route[] {
    const rest = [...routes];
    while (rest.length > MAX_DIALS) {
      rest.splice(Math.floor(this.#options.random() * rest.length), 1);
    }
    return rest;
  }

  #schedule(seed: Seed, delay = this.#delayOf(seed)): void {
    if (this.#closed || this.#seeds.get(seed.address) !== seed) return;
    seed.cancel(); // Two dials may end at the same time. The later one schedules the next.
    seed.cancel = this.#options.clock.after(
      delay,
      () => void this.#check(seed).catch(() => this.#schedule(seed)),
    );
  }

  /** Returns the time until a seed needs a look, in ms: a long one while all its routes are linked. */
  #delayOf({ routes, resolvedAt, delay }: Seed): number {
    const isDone = routes.length > 0 &&
      routes.every((route) => this.#isLinked(route));
    const next = Math.min(
      resolvedAt + RESOLVE_INTERVAL,
      ...routes.map(({ nextProbe }) => nextProbe),
    );
    const left = isDone ? next - this.#options.clock.now() : 0;
    return Math.max(left, this.#jitter(delay));
  }

  async #check(seed: Seed): Promise<void> {
    const { clock, diagnostics } = this.#options;
    const isFound = seed.routes.some((route) => this.#isLinked(route));
    const age = clock.now() - seed.resolvedAt;
    if (!isFound || age >= RESOLVE_INTERVAL) await this.#resolve(seed);
    const isAlone = this.#isAlone();
    const results = await this.#dial(seed, this.#due(seed));
    if (!results.some(({ type }) => type === "linked")) return;
    const line = `entry node "${seed.address}" answered`;
    // For a node with members, it is one of many links.
    diagnostics[isAlone ? "info" : "debug"](line, { address: seed.address });
  }

  /** Returns the routes that may lead to nodes which this one does not know. */
  #due({ routes }: Seed): readonly Route[] {
    const now = this.#options.clock.now();
    const due = routes.filter((route) =>
      !this.#isOwn(route) && (!this.#isLinked(route) || now >= route.nextProbe)
    );
    if (due.length === 0) return due;
    const listeners = this.#countListeners();
    return due.filter((route) => {
      if (listeners.get(route.place) !== 1) return true;
      // Counting takes long in large clusters, so that it waits like a probe.
      route.nextProbe = now + this.#jitter(route.probeDelay);
      return false;
    });
  }

  /**
   * Returns the number of nodes that announce each address of a member within reach. More
   * than one, this node included, share the address, so that further ones may be there.
   */
  #countListeners(): ReadonlyMap<Address, number> {
    const { addresses, members, isReachable } = this.#options;
    const own = addresses();
    const counts = new Map<Address, number>();
    for (const { id, addresses } of members()) {
      if (!isReachable(id)) continue;
      for (const address of addresses) {
        const others = counts.get(address) ?? (own.includes(address) ? 1 : 0);
        counts.set(address, others + 1);
      }
    }
    return counts;
  }

  /** Warns once if a seed has led to this node alone for 10 s, unless only it can answer. */
  #reportAlone(seed: Seed): void {
    const { clock, diagnostics } = this.#options;
    const isAlone = this.#isAlone() && !this.#leadsHere(seed) &&
      seed.routes.every((route) =>
        route.last?.type === "self" || this.#isOwn(route)
      );
    if (!isAlone) return void (seed.aloneSince = null);
    seed.aloneSince ??= clock.now();
    if (seed.isReported || clock.now() - seed.aloneSince < ALONE_TIMEOUT) {
      return;
    }
    seed.isReported = true;
    diagnostics.warn(
      `"${seed.address}" has led to this node alone for ${
        ALONE_TIMEOUT / 1000
      } s: check that other nodes run, and that the address leads to them`,
      { address: seed.address },
    );
  }

  /** Returns true if a seed is no name, and only this node can answer there. */
  #leadsHere({ address, routes }: Seed): boolean {
    const isName = routes.some(({ at }) => at !== undefined) &&
      !isLocalhost(address);
    return !isName && routes.every((route) => this.#isOwn(route));
  }

  /** Returns true if only this node can answer, as it listens there itself. */
  #isOwn({ place, last }: Route): boolean {
    const bound = this.#options.bound();
    if (bound.includes(place)) return true;
    if (last?.type !== "self" || !last.isLocal) return false;
    const port = portOf(place);
    return port !== null && bound.some((address) => portOf(address) === port);
  }

  #isAlone(): boolean {
    return this.#options.members()[Symbol.iterator]().next().done === true;
  }

  #isLinked({ id }: Route): boolean {
    return id !== null && this.#options.isLinked(id);
  }

  #jitter(time: number): number {
    return time * (0.5 + this.#options.random() / 2);
  }
}
