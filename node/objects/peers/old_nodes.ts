/**
 * Refuses the nodes that use a feature with a release that is too old to share objects: see `releases.ts`.
 *
 * The side that runs first keeps the feature. A node that starts beside old ones takes no part. An old one that joins
 * later counts as down: it gets no partitions, replicas or calls, and its own calls fail.
 *
 * Guests are not judged, as they own nothing.
 */
import { pause } from "@devts/routing/clock";
import { internalsOf } from "../../behaviours/scope_internals.ts";
import type { Scope } from "../../behaviours/scope.ts";
import { sharesObjects, tooOld } from "../../behaviours/releases.ts";
import { serviceOf } from "../admin/service.ts";
import type { ExchangeEvents } from "./exchange.ts";

/** Interval at which a starting node checks whether all members have announced their events, in ms. */
const CHECK = 20;
/** Longest wait for those, in ms. A member that hangs must not hold up a start. It is judged once it announces them. */
const PATIENCE = 2_000;

/** Options of {@linkcode OldNodes}. */
export interface OldNodesContext {
  readonly scope: Scope<ExchangeEvents>;
  /** `true` if the feature offers no service for tools. */
  readonly isTransient: boolean;
  /** Returns true once this node has met the servers that decide. */
  isConnected(): boolean;
  /** Returns true if this node may own keys. */
  isHost(): boolean;
  /** Is called if a member has become old, or has ceased to be. */
  onChange(): void;
  /** Is called if this node takes no part, as old ones were there first. */
  onRefused(why: string): void;
}

/** The members that use a feature with an old release. */
export class OldNodes {
  readonly #context: OldNodesContext;
  readonly #ids = new Set<string>();
  #state: "starting" | "admitted" | "refused" = "starting";
  /** Time at which this node first knew the cluster, in ms. */
  #connectedAt: number | null = null;
  #isAnnounced = false;

  constructor(context: OldNodesContext) {
    const { scope } = this.#context = context;
    internalsOf(scope).node.followHandlers(
      (id) => this.#judge(id),
      scope.signal,
    );
    scope.onSystem("join", ({ id }) => this.#judge(id));
    scope.onSystem("leave", ({ member: { id } }) => {
      this.#ids.delete(id);
    });
  }

  /** The ids of the old members. The set follows them. */
  get ids(): ReadonlySet<string> {
    return this.#ids;
  }

  /** `true` if this node takes no part. */
  get isRefused(): boolean {
    return this.#state === "refused";
  }

  /** Returns true if this node takes part. The first call at which it knows the cluster decides. */
  admit(): boolean {
    if (this.#state !== "starting") return this.#state === "admitted";
    const { scope, isConnected, onRefused } = this.#context;
    if (!isConnected()) return false;
    const internals = internalsOf(scope);
    const members = [...scope.members.keys()];
    const now = scope.clock.now();
    const waits = now - (this.#connectedAt ??= now) < PATIENCE &&
      members.some((id) => internals.node.isUnannounced(id));
    if (waits) return false;
    for (const id of members) this.#judge(id);
    const isRefused = this.#ids.size > 0 &&
      !members.some((id) => internals.handles(id, "refuses"));
    this.#state = isRefused ? "refused" : "admitted";
    if (isRefused) onRefused(tooOld(this.#ids));
    else if (this.#ids.size > 0) this.#report(this.#ids);
    return !isRefused;
  }

  /** Resolves once {@linkcode admit} has decided, or the feature is closed. */
  async decided(): Promise<void> {
    const { clock, signal } = this.#context.scope;
    while (!this.admit() && !this.isRefused && !signal.aborted) {
      await pause(clock, CHECK, signal);
    }
  }

  #judge(id: string): void {
    const isOld = this.#isOld(id);
    if (isOld === null || isOld === this.#ids.has(id)) return;
    if (isOld) this.#ids.add(id);
    else this.#ids.delete(id);
    if (this.#state !== "admitted") return;
    if (isOld) this.#report([id]);
    this.#context.onChange();
  }

  /** Returns `null` if the events of a node show nothing, as while it drains. */
  #isOld(id: string): boolean | null {
    const { scope, isTransient } = this.#context;
    const own = internalsOf(scope);
    const isUser = scope.members.has(id) && own.handles(id, "m");
    if (!isUser || own.isGuest(id) || scope.signal.aborted) return null;
    const service = serviceOf(scope).scope;
    if (sharesObjects(service, id)) return false;
    if (internalsOf(service).handles(id, "features")) return true;
    return isTransient ? null : true;
  }

  #report(ids: Iterable<string>): void {
    const { scope, isHost } = this.#context;
    scope.logger.error(`refuses old nodes: ${tooOld(ids)}`);
    if (!isHost() || this.#isAnnounced || scope.draining.aborted) return;
    this.#isAnnounced = true;
    scope.on("refuses", () => {});
  }
}
