/** Decides when a call stops waiting for missing servers, and finds out why it got no answer. */
import { isAway } from "../../behaviours/members.ts";
import { withoutIt } from "../../behaviours/rollout.ts";
import type { TimeoutError } from "../api/errors.ts";
import { nodeOf } from "../placement/table.ts";
import { type CallTitle, damageNote, timedOut } from "./call_errors.ts";
import type { CallsContext } from "./calls_context.ts";
import type { OpenCall } from "./open_call.ts";
import { type Lack, Outages } from "./outages.ts";
import { SUSPECT_AFTER } from "./owner_monitor.ts";

/** Part of `outageTimeout` that a call waits if the missing servers have been away for longer than all of it. */
const WAIT_FOR_MISSING = 0.1;

/** The time limits of the calls of this node. */
export class CallTimeouts {
  /** Why this node cannot be a host, for the errors of calls that get no answer. */
  hostFailure: string | null = null;
  readonly #context: CallsContext;
  readonly #outages: Outages;

  constructor(context: CallsContext) {
    this.#context = context;
    this.#outages = new Outages(context.scope);
  }

  /** Returns true if a voter or a host is not in the cluster, or the database fails. */
  get isAnyAway(): boolean {
    const { table, needed, scope, database, servers } = this.#context;
    if (database?.outage || servers?.lack) return true;
    const hosts = (table.current?.hosts ?? []).map(nodeOf);
    return [...hosts, ...needed.ids ?? []].some((id) => isAway(scope, id));
  }

  /** Returns true if a call has waited for long enough, as too few servers are in the cluster. */
  waitsInVain(call: OpenCall, now: number): boolean {
    const { begun, outageTimeout } = call;
    const short = WAIT_FOR_MISSING * outageTimeout;
    const outage = this.#context.database?.outage;
    // Waiting cannot help. The time lets reads from memory return.
    if (outage?.isPermanent) return now - begun >= SUSPECT_AFTER;
    if (now - begun < short) return false;
    const lack = outage ?? this.#lackOf(call);
    if (lack === null) return false;
    const isLong = now - lack.since > outageTimeout;
    return now - begun >= (isLong ? short : outageTimeout);
  }

  /** Returns the missing voters, or else the missing servers with replicas, if the key cannot be used without them. */
  #lackOf({ key }: OpenCall): Lack | null {
    const { copies = [], owner = "" } = this.#context.table.entryOf(key) ?? {};
    const { needed, scope, servers } = this.#context;
    if (servers?.lack) return servers.lack;
    const lack = this.#outages.among(copies.map(nodeOf));
    const isOwned = owner !== "" && !isAway(scope, nodeOf(owner));
    if (lack === null && isOwned) return null;
    return this.#outages.among(needed.ids ?? []) ?? lack;
  }

  timeoutOf(title: CallTitle, call: OpenCall): TimeoutError {
    const { scope, needed, table, database } = this.#context;
    const entry = this.#context.table.entryOf(call.key);
    const voters = needed.ids ?? [];
    // Without voters, nobody knows which nodes should have the objects.
    const isKnown = !entry && needed.ids !== undefined;
    const others = isKnown ? withoutIt(scope, needed) : "";
    return timedOut(title, call, {
      id: scope.id,
      isOwnClass: this.#context.isOwnClass,
      failure: this.hostFailure,
      damage: damageNote(scope),
      known: database?.explain(nodeOf(entry?.owner ?? "")) ?? null,
      entry,
      others,
      voters,
      hasTable: table.current !== null,
      lacksServer: Boolean(this.#context.servers?.lack),
      freeze: table.current?.freeze,
      lack: this.#lackOf(call),
      absent: voters.filter((id) => isAway(scope, id)),
    });
  }
}
