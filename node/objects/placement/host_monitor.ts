/** What this host knows of the others: which of them answer, and which are draining. */
import type { Scope } from "../../behaviours/scope.ts";
import { internalsOf } from "../../behaviours/scope_internals.ts";
import type { Exchange, ExchangeEvents } from "../peers/exchange.ts";
import { LEAVING, Use } from "../wire/object_messages.ts";
import { Liveness, type LivenessFollower } from "./liveness.ts";
import { nodeOf, type ObjectTable } from "./table.ts";

/** Is told about the other hosts. */
export interface HostFollower {
  /** Another node has begun or ceased to answer. */
  livenessChanged(): void;
  /** Another node has begun or ceased to use the objects, or has begun to drain. */
  useChanged(): void;
  /** The storage that the hosts share has another instance. */
  recheck(): void;
}

/** Follows the other hosts of the table. */
export class HostMonitor implements LivenessFollower {
  readonly liveness: Liveness;
  follower: HostFollower | null = null;
  /** The members that store replicas, and lack the class. */
  readonly standIns: Set<string> = new Set();
  readonly #id: string;
  #hosts: readonly string[] = [];
  #alive: ReadonlySet<string> = new Set();
  /** Other nodes that drain, and whether they still call objects. */
  readonly #draining = new Map<string, boolean>();
  /** When members left the cluster, in ms. Each table removes those that it does not name. */
  readonly #leftAt = new Map<string, number>();

  constructor(scope: Scope<ExchangeEvents>, exchange: Exchange) {
    this.#id = scope.id;
    scope.onSystem("join", ({ id }) => this.#draining.delete(id));
    scope.onSystem("leave", ({ member }) => {
      this.#draining.delete(member.id);
      this.standIns.delete(member.id);
      if (this.#isHost(member.id)) {
        this.#leftAt.set(member.id, scope.clock.now());
      }
    });
    this.liveness = new Liveness(scope, exchange, this);
    exchange.on(LEAVING, (reader, from) => {
      const use = reader.u8();
      if (use === Use.begun) this.#draining.delete(from);
      else if (scope.members.has(from)) {
        this.#draining.set(from, use === Use.ending);
      }
      this.follower?.useChanged();
      return null;
    });
    this.#followStandIns(scope);
    // A member without a direct link counts as a guest until its handlers are known, which can be after its `join`.
    internalsOf(scope).node.followHandlers((id) => {
      const isMissed = (host: string): boolean =>
        nodeOf(host) === id && !this.#alive.has(host);
      if (this.#hosts.some(isMissed) && this.liveness.has(id)) this.changed();
    }, scope.signal);
  }

  /** A stand-in handles no calls. A node that drains announces no events at all, and stays what it was. */
  #followStandIns(scope: Scope<ExchangeEvents>): void {
    const internals = internalsOf(scope);
    const judge = (id: string): void => {
      if (!scope.members.has(id) || !internals.handles(id, "m")) return;
      const isStandIn = !internals.handles(id, "c");
      if (isStandIn === this.standIns.has(id)) return;
      if (isStandIn) this.standIns.add(id);
      else this.standIns.delete(id);
      this.changed();
    };
    internals.node.followHandlers(judge, scope.signal);
    scope.onSystem("join", ({ id }) => judge(id));
    for (const id of scope.members.keys()) judge(id);
  }

  /** The other hosts that answer. */
  get alive(): ReadonlySet<string> {
    return this.#alive;
  }

  /** `true` if a node that drains still calls objects. */
  get hasDrainingCallers(): boolean {
    return this.#draining.values().some(Boolean);
  }

  /** `true` if such a node is no host. */
  get hasDrainingClients(): boolean {
    return this.#draining.entries().some(([node, isCalling]) =>
      isCalling && !this.#isHost(node)
    );
  }

  /** `true` if any other host answers and does not drain. */
  get anotherStays(): boolean {
    return this.alive.values().some((host) => this.stays(host));
  }

  /** Returns true if another node has announced that it drains. */
  drains(node: string): boolean {
    return this.#draining.get(node) === true;
  }

  /** Returns true for another host that answers and does not drain. */
  stays(host: string): boolean {
    return this.#alive.has(host) && !this.#draining.has(nodeOf(host));
  }

  /** Returns when a node last left the cluster, in ms, or `-Infinity`. */
  leftAt(node: string): number {
    return this.#leftAt.get(node) ?? -Infinity;
  }

  changed(): void {
    this.#look();
    this.follower?.livenessChanged();
  }

  /** Applies a new table. */
  follow({ hosts }: ObjectTable): void {
    this.#hosts = hosts;
    const nodes = new Set(hosts.map(nodeOf));
    for (const id of this.#leftAt.keys()) {
      if (!nodes.has(id)) this.#leftAt.delete(id);
    }
    this.#look();
  }

  #isHost(node: string): boolean {
    return this.#hosts.some((host) => nodeOf(host) === node);
  }

  #look(): void {
    this.#alive = new Set(this.#hosts.filter((host) => {
      const node = nodeOf(host);
      return node !== this.#id && this.liveness.has(node);
    }));
  }
}
