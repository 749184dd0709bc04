/**
 * The view of a node: its data on the dashboard.
 *
 * Each inspected node sends its view to the others on request, as JSON. Views of other
 * nodes are read field by field: strings and arrays are cut, and everything else is dropped.
 */
import { type Node, type NodeCounters, nodeReport } from "@devts/node";
import {
  connectionOf,
  type DatabaseConnection,
  databasesOf,
  internalsOf,
  listIn,
  MAX_LISTED,
  numberIn,
  type Properties,
  propertiesOf,
  textIn,
} from "@devts/node/internal";
import process from "node:process";
import { hostOfProcess } from "./host.ts";
import { type Profile, readProfile } from "./profiles.ts";

/** Maximum number of links, and of largest keys. */
const MAX_LINKS = 1_024;
const MAX_LARGEST = 10;
/** Time after which a failure is no longer shown, in ms. */
const MAX_AGE = 3_600_000;

/** The counters on the dashboard. */
const SHOWN = [
  "sent",
  "received",
  "dropped",
  "missed",
  "unhandled",
  "handlerErrors",
  "handlersStuck",
  "deliveriesFailed",
  "undelivered",
  "overflowed",
  "invalid",
  "refused",
] satisfies readonly (keyof NodeCounters)[];

/** The counters of features on the dashboard. */
const TOTALS = ["calls", "doneRuns", "unlabelledPartitions"] as const;

/** Some counters of a feature on one node. */
export type Totals =
  & { readonly name: string }
  & Readonly<Partial<Record<typeof TOTALS[number], number>>>;

/** The view that a node sends of itself. */
export interface NodeView {
  readonly profile: Profile;
  readonly state: string;
  /** Time since the start, in ms. */
  readonly uptime: number;
  /** Number of handlers whose promises are pending. */
  readonly running: number;
  readonly counters: { readonly [name: string]: number };
  /** Set if only built-in features send and handle events on the node. They resend their lost events. */
  readonly hasOnlyBuiltIn?: true;
  /** The links: node, state, queued bytes, and round trip in ms or -1. */
  readonly links: readonly (readonly [string, string, number, number])[];
  /** Nodes to which there should be a link or a route, but is none. */
  readonly lost: readonly { readonly id: string; readonly why: string }[];
  readonly events: readonly {
    readonly name: string;
    readonly sent: number;
    readonly handlers: number;
    /** A similar name that has handlers; `""` if there is none. */
    readonly similar: string;
  }[];
  readonly states: readonly {
    readonly name: string;
    readonly hash: string;
    readonly isStale: boolean;
  }[];
  /** The highest number of voters that one of its features does not reach. */
  readonly missingVoters: number;
  /** `true` while it cannot use its database. */
  readonly isDatabaseDown: boolean;
  /** The cause of that, or `""`, and its duration in ms. */
  readonly databaseError: string;
  readonly outageTime: number;
  /** A sentence about a snapshot that slows the writes to its database, if there is one. */
  readonly oldSnapshot?: string;
  /** A sentence about each of its damaged files, if there are any. */
  readonly damage?: readonly string[];
  /** The state of each class of objects on the node. */
  readonly objects: readonly {
    readonly name: string;
    /** Number of all partitions, of those that it owns, and of those without an owner that it can reach. */
    readonly partitions: number;
    readonly owned: number;
    readonly ownerless: number;
    /** Number of its partitions whose calls wait for a majority of the replicas. */
    readonly blocked: number;
    /** Number of its partitions with fewer replicas than configured. */
    readonly underReplicated: number;
    /** `true` while a move or a restore refuses calls. */
    readonly isFrozen: boolean;
    /** Number of objects in memory. */
    readonly objects: number;
    /** Number of its calls without an answer. */
    readonly waiting: number;
    /** Number of its overdue alarms, and the longest delay in ms. */
    readonly overdueAlarms: number;
    readonly alarmDelay: number;
    /** Number of published items that their targets do not take, if there are any. */
    readonly stuck?: number;
    /** The largest objects in memory, with their length in bytes. */
    readonly largest: readonly (readonly [key: string, size: number])[];
  }[];
  readonly totals: readonly Totals[];
  readonly warnings: readonly {
    readonly level: string;
    readonly message: string;
    readonly age: number;
  }[];
}

/** Returns the view of a node. `scope` is that of one of its behaviours; without it, the view lacks the database. */
export function viewOf<E extends object>(
  node: Node<E>,
  scope?: object,
): NodeView {
  const report = nodeReport(node);
  const databases = scope ? connectionsOf(scope) : [];
  const role = databases.length === 0
    ? "server"
    : databases.every(({ isCallOnly }) => isCallOnly)
    ? "web"
    : "worker";
  const failing = databases.find(({ outage }) => outage);
  // Names without a handler come first, as they may be misspelled.
  const events = report.events.toSorted((a, b) =>
    Number(a.handlers > 0) - Number(b.handlers > 0) || b.sent - a.sent
  );
  const features = report.behaviours.filter(({ counters }) =>
    "ownedPartitions" in counters
  ).slice(0, MAX_LISTED);
  return {
    profile: readProfile({ host: hostOfProcess(), pid: process.pid, role }),
    state: report.state,
    uptime: report.uptime,
    running: report.runningHandlers,
    counters: countersIn({ ...node.counters }),
    ...scope && events.length === 0 &&
      internalsOf(scope).node.handlesOnlyBuiltIn() && { hasOnlyBuiltIn: true },
    links: report.links.slice(0, MAX_LINKS).map((
      { to, state, queued, roundTrip },
    ) => [to, state, queued, Math.round((roundTrip ?? -1) * 10) / 10]),
    lost: lostNodes(node, new Set(report.links.map(({ to }) => to))),
    events: events.slice(0, MAX_LISTED).map(({ similar = "", ...event }) => ({
      ...event,
      similar,
    })),
    states: report.states.slice(0, MAX_LISTED),
    missingVoters: Math.max(
      0,
      ...report.behaviours.map(({ counters }) =>
        numberIn(counters["missingVoters"])
      ),
    ),
    isDatabaseDown: report.behaviours.some(({ counters }) =>
      counters["databaseUp"] === 0
    ),
    databaseError: textIn(failing?.outage?.reason),
    outageTime: failing?.counters.outageTime ?? 0,
    ...snapshotIn(
      databases.find((one) => one.snapshots.old)?.snapshots.old?.problem,
    ),
    ...damageIn(scope && [...internalsOf(scope).node.damagedFiles.values()]),
    totals: features.map(({ name, counters }) =>
      totalsIn({ ...counters, name })
    ),
    objects: features
      .map(({ name, counters, largest = [], overdueAlarms }) => ({
        name,
        partitions: numberIn(counters["partitions"]),
        owned: numberIn(counters["ownedPartitions"]),
        ownerless: numberIn(counters["partitionsWithoutOwner"]),
        blocked: numberIn(counters["partitionsWithoutCopies"]),
        underReplicated: numberIn(counters["underReplicatedPartitions"]),
        isFrozen: counters["frozen"] === 1,
        objects: numberIn(counters["objects"]),
        waiting: numberIn(counters["waitingCalls"]),
        overdueAlarms: overdueAlarms?.count ?? 0,
        alarmDelay: overdueAlarms?.delay ?? 0,
        ...stuckIn(counters["stuckItems"]),
        largest: largest.map(({ key, size }) => [key, size] as const),
      })),
    warnings: report.warnings,
  };
}

/** Returns the connections of a node to databases, also the one of its `storage` before that has answered. */
function connectionsOf(scope: object): readonly DatabaseConnection[] {
  const opened = databasesOf(scope);
  if (opened.length > 0) return opened;
  const own = connectionOf(scope, internalsOf(scope).node.storage);
  return own ? [own] : [];
}

/** Reads the view of another node. Returns `null` if it is malformed. */
export function readView(text: unknown): NodeView | null {
  if (typeof text !== "string") return null;
  let view: Properties;
  try {
    view = propertiesOf(JSON.parse(text));
  } catch {
    return null;
  }
  return {
    profile: readProfile(view["profile"]),
    state: textIn(view["state"]),
    uptime: numberIn(view["uptime"]),
    running: numberIn(view["running"]),
    counters: countersIn(propertiesOf(view["counters"])),
    ...view["hasOnlyBuiltIn"] === true && { hasOnlyBuiltIn: true },
    links: listIn(view["links"], MAX_LINKS).map((link) => {
      const [to, state, queued, roundTrip] = Array.isArray(link) ? link : [];
      return [textIn(to), textIn(state), numberIn(queued), numberIn(roundTrip)];
    }),
    lost: listIn(view["lost"]).map(propertiesOf).map(({ id, why }) => ({
      id: textIn(id),
      why: textIn(why),
    })),
    events: listIn(view["events"]).map(propertiesOf).map((
      { name, sent, handlers, similar },
    ) => ({
      name: textIn(name),
      sent: numberIn(sent),
      handlers: numberIn(handlers),
      similar: textIn(similar),
    })),
    states: listIn(view["states"]).map(propertiesOf).map((
      { name, hash, isStale },
    ) => ({
      name: textIn(name),
      hash: textIn(hash),
      isStale: isStale === true,
    })),
    missingVoters: numberIn(view["missingVoters"]),
    isDatabaseDown: view["isDatabaseDown"] === true,
    databaseError: textIn(view["databaseError"]),
    outageTime: numberIn(view["outageTime"]),
    objects: listIn(view["objects"]).map(propertiesOf).map((
      {
        name,
        partitions,
        owned,
        ownerless,
        blocked,
        underReplicated,
        isFrozen,
        objects,
        waiting,
        overdueAlarms,
        alarmDelay,
        stuck,
        largest,
      },
    ) => ({
      name: textIn(name),
      partitions: numberIn(partitions),
      owned: numberIn(owned),
      ownerless: numberIn(ownerless),
      blocked: numberIn(blocked),
      underReplicated: numberIn(underReplicated),
      isFrozen: isFrozen === true,
      objects: numberIn(objects),
      waiting: numberIn(waiting),
      overdueAlarms: numberIn(overdueAlarms),
      alarmDelay: numberIn(alarmDelay),
      ...stuckIn(stuck),
      largest: listIn(largest, MAX_LARGEST).map((one) => {
        const [key, size] = Array.isArray(one) ? one : [];
        return [textIn(key), numberIn(size)] as const;
      }),
    })),
    ...snapshotIn(view["oldSnapshot"]),
    ...damageIn(view["damage"]),
    totals: listIn(view["totals"]).map(propertiesOf).map(totalsIn),
    warnings: listIn(view["warnings"]).map(propertiesOf).map((
      { level, message, age },
    ) => ({
      level: textIn(level),
      message: textIn(message),
      age: numberIn(age),
    })),
  };
}

/** Returns the nodes that this one cannot reach, or has failed to dial. */
function lostNodes<E extends object>(
  node: Node<E>,
  linked: ReadonlySet<string>,
): NodeView["lost"] {
  const lost: { id: string; why: string }[] = [];
  for (const { id, state, isReachable } of node.topology().nodes) {
    if (lost.length === MAX_LISTED) break;
    if (state === "self" || state === "left" || linked.has(id)) continue;
    const { lastError, why } = node.explain(id);
    const reason = hasFailedRecently(node, id) ? lastError?.reason : undefined;
    // Routers with relays also close links that work, as they need only some of them.
    const isLost = !isReachable || reason?.startsWith("cannot be dialled");
    if (isLost && (reason !== undefined || state !== "failed")) {
      lost.push({ id, why: reason ?? why });
    }
  }
  return lost;
}

/** Returns true if the route to a node has failed within the last hour. */
export function hasFailedRecently<E extends object>(
  node: Node<E>,
  id: string,
): boolean {
  const { lastError } = node.explain(id);
  return lastError !== null && lastError.age < MAX_AGE;
}

function countersIn(counters: Properties): NodeView["counters"] {
  return Object.fromEntries(
    SHOWN.map((name) => [name, numberIn(counters[name])]),
  );
}

function snapshotIn(value: unknown): { readonly oldSnapshot?: string } {
  const oldSnapshot = textIn(value);
  return oldSnapshot ? { oldSnapshot } : {};
}

function damageIn(value: unknown): Pick<NodeView, "damage"> {
  const damage = listIn(value).map((text) => textIn(text));
  return damage.length > 0 ? { damage } : {};
}

function totalsIn(counters: Properties): Totals {
  const counts = TOTALS.map((name) =>
    [name, numberIn(counters[name])] as const
  );
  return {
    name: textIn(counters["name"]),
    ...Object.fromEntries(counts.filter(([, count]) => count > 0)),
  };
}

function stuckIn(value: unknown): { readonly stuck?: number } {
  const stuck = numberIn(value);
  return stuck > 0 ? { stuck } : {};
}
