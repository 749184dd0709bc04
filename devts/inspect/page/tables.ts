import type { ClusterView } from "../cluster.ts";
import type { PageElements } from "./elements.ts";
import type { PageHistory } from "./history.ts";
import type { Problem } from "./problems.ts";

/** Shows events, replicated state and warnings, and returns the problems with them. */
export interface PageTables {
  showEvents(cluster: ClusterView): Problem[];
  showStates(cluster: ClusterView): Problem[];
  /** Shows each message once, with its number, its nodes and its last time. */
  showWarnings(cluster: ClusterView): void;
}

/** Creates the tables of the page. */
export function pageTables(
  { find, make, named, nodeName, rounded, table, time }: PageElements,
  history: PageHistory,
): PageTables {
  interface EventSum {
    sent: number;
    rate: number;
    handlers: number;
    readonly from: string[];
    similar: string;
  }

  interface WarningLine {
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

  /** Number of views in a row in which replicated state differed between nodes. */
  const differing = new Map<string, number>();

  function eventsIn({ nodes }: ClusterView): ReadonlyMap<string, EventSum> {
    const events = new Map<string, EventSum>();
    for (const { id, view } of nodes) {
      for (const { name, sent, handlers, similar } of view?.events ?? []) {
        const sum = events.get(name) ??
          { sent: 0, rate: 0, handlers: 0, from: [], similar };
        sum.sent += sent;
        sum.handlers = Math.max(sum.handlers, handlers);
        if (view) sum.rate += history.eventRate(id, view, name, sent);
        sum.from.push(id);
        events.set(name, sum);
      }
    }
    return events;
  }

  function showEvents(cluster: ClusterView): Problem[] {
    const sorted = [...eventsIn(cluster)].sort(([, a], [, b]) =>
      Number(a.handlers > 0) - Number(b.handlers > 0) || b.rate - a.rate ||
      b.sent - a.sent
    );
    find("events-section").hidden = sorted.length === 0;
    table(
      "events",
      ["name", "events/s", "total", "handled by"],
      sorted.slice(0, 100).map(([name, { sent, rate, handlers }]) => [
        make("b", "name", name),
        rounded(rate),
        rounded(sent),
        handlers === 0
          ? make("span", "bad", "no node")
          : make("span", "", handlers === 1 ? "1 node" : `${handlers} nodes`),
      ]),
      "",
    );
    return sorted.filter(([, { handlers }]) => handlers === 0).slice(0, 10)
      .map(([name, { sent, from, similar }]) => ({
        isSevere: false,
        parts: [
          "No node handles the event ",
          make("b", "name", name),
          `, which was sent ${rounded(sent)} times by `,
          nodeName(from[0] ?? ""),
          ...similar === ""
            ? [". Is the name misspelled?"]
            : [". Is it a misspelling of ", make("b", "name", similar), "?"],
        ],
      }));
  }

  function showStates({ nodes }: ClusterView): Problem[] {
    const states = new Map<string, { hashes: string[]; stale: number }>();
    for (const { view } of nodes) {
      for (const { name, hash, isStale } of view?.states ?? []) {
        const state = states.get(name) ?? { hashes: [], stale: 0 };
        state.hashes.push(hash);
        if (isStale) state.stale++;
        states.set(name, state);
      }
    }
    const problems: Problem[] = [];
    const rows = [...states].map(([name, { hashes, stale }]) => {
      const versions = new Set(hashes).size;
      const lasting = versions === 1 ? 0 : (differing.get(name) ?? 0) + 1;
      differing.set(name, lasting);
      // Nodes that are written to differ for some milliseconds all the time.
      const isProblem = lasting > 3;
      if (isProblem) {
        const parts = [
          "The replicated state ",
          make("b", "name", name),
          ` has ${versions} different versions`,
        ];
        problems.push({ isSevere: false, parts });
      }
      const condition = versions === 1
        ? make("span", "good", "in sync")
        : isProblem
        ? make("span", "bad", `${versions} versions`)
        : make("span", "", "syncing");
      const fetching = stale === 0 ? "" : `${stale} fetching`;
      return [
        make("b", "name", name),
        String(hashes.length),
        condition,
        fetching,
      ];
    });
    find("states-section").hidden = rows.length === 0;
    table("states", ["name", "nodes", "entries", ""], rows, "");
    return problems;
  }

  function showWarnings({ nodes }: ClusterView): void {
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
    const newest = [...lines.values()].sort((a, b) => a.age - b.age);
    find("warnings-section").hidden = newest.length === 0;
    table(
      "warnings",
      ["ago", "node", "message"],
      newest.slice(0, 50).map(({ id, ids, level, message, age, count }) => [
        time(age),
        make(
          "span",
          "",
          nodeName(id),
          make("small", "", ids.size > 1 ? ` and ${ids.size - 1} more` : ""),
        ),
        make(
          "span",
          level === "error" ? "bad" : "",
          ...named(message),
          make("small", "", count > 1 ? ` ${count}\u00a0times` : ""),
        ),
      ]),
      "",
    );
  }

  return { showEvents, showStates, showWarnings };
}
