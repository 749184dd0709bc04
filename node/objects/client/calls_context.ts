/** What the calls of this node need from it. */
import type { Traits } from "../built_in/traits.ts";
import type { Tracer } from "../../common/tracer.ts";
import type { Needed } from "../../behaviours/rollout.ts";
import type { Scope } from "../../behaviours/scope.ts";
import type { DatabaseConnection } from "../../database/connection.ts";
import type { CallLimits } from "../admission/limits.ts";
import type { NameOf, ObjectCounts } from "../api/counters.ts";
import type { Exchange, ExchangeEvents } from "../peers/exchange.ts";
import type { LeaseClock } from "../../common/lease_clock.ts";
import type { MissingMethods } from "./missing_methods.ts";
import type { ServerMonitor } from "./server_monitor.ts";
import type { CallRunner } from "../owner/calls/call_runner.ts";
import type { SharedTable } from "../placement/shared_table.ts";
import type { OwnedPartition } from "../owner/partition.ts";
import type { OwnerMonitor } from "./owner_monitor.ts";

/** The collaborators of the calls of one feature. */
export interface CallsContext {
  readonly scope: Scope<ExchangeEvents>;
  readonly exchange: Exchange;
  readonly table: SharedTable;
  readonly ownerClock: LeaseClock;
  readonly counters: ObjectCounts;
  /** Name of the class. */
  readonly title: string;
  /** `true` for a class of devts. */
  readonly isOwnClass: boolean;
  /** Of a built-in class: the only methods that pass the gate. Otherwise `null`. */
  readonly admitted: NonNullable<Traits["admitted"]> | null;
  readonly callLimits: CallLimits;
  readonly nameOf: NameOf;
  readonly maxArguments: number;
  readonly timeout: number;
  /** The partitions that this node owns. */
  readonly owned: ReadonlyMap<number, OwnedPartition>;
  readonly runner: CallRunner;
  readonly owners: OwnerMonitor;
  readonly needed: Needed;
  /** The connection to the database, if the keys are stored in one. */
  readonly database: DatabaseConnection | null;
  /** `null` unless this node has `callOnly`. */
  readonly servers: ServerMonitor | null;
  readonly missing: MissingMethods;
  readonly tracer: Tracer | null;
}
