/**
 * A snapshot of a node for operators: its links, the events that it sends, its replicated
 * state and its last warnings. `@devts/devts/inspect` serves the snapshots of all nodes.
 */
import { propertiesOf } from "./common/properties.ts";
import type { WarningReport } from "./diagnostics.ts";
import type { LinkReport } from "./network/explain.ts";

/** A snapshot of a node. */
export interface NodeReport {
  /**
   * - `"starting"`: the node neither listens nor has joined, or `start` waits for a feature.
   * - `"ready"`: it can do its work.
   * - `"draining"`: it finishes its work, and gets no new one.
   * - `"closed"`: it is closed, or about to be.
   */
  readonly state: "starting" | "ready" | "draining" | "closed";
  /** Time since the node was created, in ms. */
  readonly uptime: number;
  /** Number of handlers whose promises are pending. */
  readonly runningHandlers: number;
  /** The links of the node, with measured round trips. */
  readonly links: readonly LinkReport[];
  /** The names under which the program sends, except those of behaviours: at most 4,096. */
  readonly events: readonly EventReport[];
  /** The replicated state that the program added with `use`. */
  readonly states: readonly StateReport[];
  /** The counters of behaviours that the program added with `use` and that have some. */
  readonly behaviours: readonly {
    readonly name: string;
    readonly counters: Readonly<Record<string, number>>;
    /** The largest objects in memory, if the behaviour is `objects()`. */
    readonly largest?: readonly {
      readonly key: string;
      readonly size: number;
    }[];
    /** Number of its alarms that are 10 s late or more, and the longest delay in ms, if it owns objects. */
    readonly overdueAlarms?: { readonly count: number; readonly delay: number };
  }[];
  /** The last warnings and errors that the node logged: at most 50, the oldest one first. */
  readonly warnings: readonly WarningReport[];
}

/** The events that a node sends under one name. */
export interface EventReport {
  /** Name of the events. */
  readonly name: string;
  /** Number of calls that sent such an event. */
  readonly sent: number;
  /** Number of nodes that handle the name, this one included. */
  readonly handlers: number;
  /** A handled name that differs by a typing mistake, if no node handles this one. */
  readonly similar?: string;
}

/** Replicated state on one node. */
export interface StateReport {
  /** Name of the state. */
  readonly name: string;
  /** Hash of the entries: equal on nodes with the same entries. */
  readonly hash: string;
  /** `true` while the node may lack writes of others. */
  readonly isStale: boolean;
}

/** Returns a report on the result of a behaviour, or `null` if it is no replicated state. */
export function stateReport(name: string, value: unknown): StateReport | null {
  if (typeof value !== "object" || value === null) return null;
  if (!("isStale" in value) || typeof value.isStale !== "boolean") return null;
  if (!("hash" in value) || typeof value.hash !== "function") return null;
  return { name, hash: String(value.hash()), isStale: value.isStale };
}

/** Returns the counters of the result of a behaviour, or `null` if it has none. */
export function countersOf(value: unknown): Record<string, number> | null {
  if (typeof value !== "object" || value === null) return null;
  if (!("counters" in value) || typeof value.counters !== "object") return null;
  const counters = Object.entries({ ...value.counters })
    .filter((one): one is [string, number] => typeof one[1] === "number");
  return Object.fromEntries(counters);
}

/** Returns the largest objects of the result of a behaviour, if it has objects. */
export function largestOf(value: unknown): Pick<
  NodeReport["behaviours"][number],
  "largest"
> {
  if (typeof value !== "object" || value === null) return {};
  if (!("largest" in value) || !Array.isArray(value.largest)) return {};
  return { largest: value.largest };
}

/** Returns the overdue alarms of the result of a behaviour, if it owns objects. */
export function overdueAlarmsOf(value: unknown): Pick<
  NodeReport["behaviours"][number],
  "overdueAlarms"
> {
  const { count, delay } = propertiesOf(propertiesOf(value).overdueAlarms);
  if (typeof count !== "number" || typeof delay !== "number") return {};
  return { overdueAlarms: { count, delay } };
}
