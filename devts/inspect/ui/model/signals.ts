/** Sums up the events, the replicated state and the warnings of all nodes. */
import type { ClusterView } from "../../cluster.ts";
import { rounded } from "./format.ts";
import type { Problem } from "./problems.ts";
import type { Rates } from "./rates.ts";

export interface EventSum {
  readonly name: string;
  sent: number;
  rate: number;
  handlers: number;
  readonly from: string[];
  similar: string;
}

export interface WarningLine {
  /** The node that logged the line last. */
  readonly id: string;
  /** The nodes that logged the line. */
  readonly ids: ReadonlySet<string>;
  readonly level: string;
  readonly message: string;
  /** Time since the last such line, in ms. */
  readonly age: number;
  readonly count: number;
}

export interface StateSum {
  readonly name: string;
  readonly nodes: number;
  readonly versions: number;
  /** Number of nodes that are fetching it. */
  readonly stale: number;
  /** Number of views in a row in which it has differed between nodes. */
  readonly differed: number;
}

/** Returns the events that nodes send. Those without a handler come first. */
export function eventsIn({ nodes }: ClusterView, rates: Rates): EventSum[] {
  const events = new Map<string, EventSum>();
  for (const { id, view } of nodes) {
    for (const { name, sent, handlers, similar } of view?.events ?? []) {
      const sum = events.get(name) ??
        { name, sent: 0, rate: 0, handlers: 0, from: [], similar };
      sum.sent += sent;
      sum.handlers = Math.max(sum.handlers, handlers);
      sum.rate += rates.of(["event", id, name], sent, view?.uptime) ?? 0;
      sum.from.push(id);
      events.set(name, sum);
    }
  }
  return [...events.values()].sort((a, b) =>
    Number(a.handlers > 0) - Number(b.handlers > 0) || b.rate - a.rate ||
    b.sent - a.sent
  );
}

export function eventProblems(events: readonly EventSum[]): Problem[] {
  return events.filter(({ handlers }) => handlers === 0).slice(0, 10).map((
    { name, sent, from, similar },
  ) => ({
    isSevere: false,
    parts: [
      "No node handles the event ",
      { name },
      `, which was sent ${rounded(sent)} times by `,
      { node: from[0] ?? "" },
      ...similar === ""
        ? [". Is the name misspelled?"]
        : [". Is it a misspelling of ", { name: similar }, "?"],
    ],
  }));
}

/** `before` is the result for the previous view. */
export function statesIn(
  { nodes }: ClusterView,
  before: readonly StateSum[],
): StateSum[] {
  const all = nodes.flatMap(({ view }) => view?.states ?? []);
  return Array.from(new Set(all.map(({ name }) => name)), (name) => {
    const replicas = all.filter((one) => one.name === name);
    const versions = new Set(replicas.map(({ hash }) => hash)).size;
    const { differed = 0 } = before.find((one) => one.name === name) ?? {};
    const stale = replicas.filter(({ isStale }) => isStale).length;
    return {
      name,
      nodes: replicas.length,
      versions,
      stale,
      differed: versions === 1 ? 0 : differed + 1,
    };
  });
}

export function stateProblems(states: readonly StateSum[]): Problem[] {
  // Nodes that are written to differ for some milliseconds all the time.
  return states.filter(({ differed }) => differed > 3).map((
    { name, versions },
  ) => ({
    isSevere: false,
    parts: [
      "The replicated state ",
      { name },
      ` has ${versions} different versions`,
    ],
  }));
}

/** Returns each message once, the newest first. */
export function warningsIn({ nodes }: ClusterView): WarningLine[] {
  const lines = new Map<string, WarningLine>();
  for (const { id, view } of nodes) {
    for (const warning of view?.warnings ?? []) {
      // Most refused connections differ only by their port.
      const key = warning.message.replace(/:\d+/g, ":");
      const known = lines.get(key);
      const newest = known !== undefined && known.age < warning.age
        ? known
        : { ...warning, id };
      lines.set(key, {
        ...newest,
        ids: new Set([...known?.ids ?? [], id]),
        count: (known?.count ?? 0) + 1,
      });
    }
  }
  return [...lines.values()].sort((a, b) => a.age - b.age);
}
