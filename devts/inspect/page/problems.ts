import type { ClusterView } from "../cluster.ts";
import type { PageElement } from "./dom.ts";
import type { PageElements, PageNode } from "./elements.ts";

/** Maximum number of problems in one list. */
const MAX_PROBLEMS = 20;

/** A problem with the text that describes it. */
export interface Problem {
  readonly isSevere: boolean;
  readonly parts: readonly PageNode[];
  /**
   * Is set if an outage can cause it: a feature is `unavailable`, `replicas` or voters are missing, work has a
   * `delay`, there is a `loss` of events, handlers throw `errors`, or the `link` to `node` is missing or slow.
   */
  readonly symptom?:
    | "unavailable"
    | "replicas"
    | "delay"
    | "loss"
    | "errors"
    | "link";
  readonly node?: string;
}

/** Returns the items of a list of problems. */
export function problemItems(
  { make }: PageElements,
  problems: readonly Problem[],
): PageElement[] {
  const items = problems.slice(0, MAX_PROBLEMS).map(({ isSevere, parts }) =>
    make("li", isSevere ? "severe" : "", make("span", "", ...parts))
  );
  const more = problems.length - items.length;
  return more > 0 ? [...items, make("li", "", `and ${more} more`)] : items;
}

/** By how much the counters of problems have risen in the last minute, by node. */
export type RecentTroubles = ReadonlyMap<string, ReadonlyMap<string, number>>;

/** Finds what is wrong with nodes and their connections. */
export interface PageProblems {
  /** Returns connections that are missing. */
  lost(cluster: ClusterView): Problem[];
  /** Returns nodes that receive too slowly. */
  slow(cluster: ClusterView): Problem[];
  recent(cluster: ClusterView): RecentTroubles;
  /** Returns one problem for each counter, with the node on which it has risen most. */
  counted(recent: RecentTroubles): Problem[];
  /** Returns a text for each counter of problems that is not 0. */
  texts(count: (counter: string) => number): string[];
}

/** @param now Returns the time in ms. */
export function pageProblems(
  { named, nodeName, rounded, size }: PageElements,
  now: () => number,
): PageProblems {
  /** Counters of problems, each with a noun in the singular and in the plural. */
  const TROUBLES: readonly (readonly [string, string, string])[] = [
    ["handlerErrors", "handler error", "handler errors"],
    ["handlersStuck", "stuck handler", "stuck handlers"],
    ["dropped", "event dropped", "events dropped"],
    ["missed", "event missed", "events missed"],
    ["overflowed", "event overflowed", "events overflowed"],
    ["deliveriesFailed", "failed delivery", "failed deliveries"],
    ["undelivered", "message lost", "messages lost"],
    ["unhandled", "event without handler", "events without handler"],
    ["invalid", "invalid event", "invalid events"],
    ["refused", "refused connection", "refused connections"],
  ];
  /** The counters that an outage raises. */
  const SYMPTOMS: { readonly [counter: string]: Problem["symptom"] } = {
    handlerErrors: "errors",
    handlersStuck: "errors",
    dropped: "loss",
    missed: "loss",
    deliveriesFailed: "loss",
    undelivered: "loss",
  };
  /** The counters of the last minute, the oldest first. */
  const minute: {
    readonly at: number;
    readonly counters: ReadonlyMap<string, { readonly [name: string]: number }>;
  }[] = [];

  function lost({ nodes }: ClusterView): Problem[] {
    const byNode = new Map<string, { from: string[]; why: string }>();
    for (const { id, view } of nodes) {
      for (const lost of view?.lost ?? []) {
        const known = byNode.get(lost.id) ?? { from: [], why: lost.why };
        known.from.push(id);
        byNode.set(lost.id, known);
      }
    }
    return [...byNode].flatMap(([id, { from, why }]) => {
      const [first = ""] = from;
      const reason = named(
        `: ${why.replace("cannot be dialled: Cannot connect to ", "")}`,
      );
      const problem = { isSevere: true, symptom: "link", node: id } as const;
      if (from.length > 1) {
        const who = `${from.length} nodes have no connection to `;
        return [{ ...problem, parts: [who, nodeName(id), ...reason] }];
      }
      const isMutual = byNode.get(first)?.from.join() === id;
      // The other one of the two has the same problem.
      if (isMutual && first < id) return [];
      const parts = isMutual
        ? [nodeName(id), " and ", nodeName(first), " have no connection"]
        : [nodeName(first), " has no connection to ", nodeName(id)];
      return [{ ...problem, parts: [...parts, ...reason] }];
    });
  }

  function slow({ nodes, links }: ClusterView): Problem[] {
    const byNode = new Map<number, ClusterView["links"][number][]>();
    for (const link of links) {
      const [, to, state] = link;
      if (state === "open" || state === "closing") continue;
      byNode.set(to, [...byNode.get(to) ?? [], link]);
    }
    return [...byNode].map(([to, slow]) => {
      const queued = slow.reduce((sum, [, , , bytes]) => sum + bytes, 0);
      const isDropping = slow.some(([, , state]) => state === "dropping");
      const result = isDropping ? ", and further events are dropped" : "";
      const waiting = slow.length === 1 ? "1 node" : `${slow.length} nodes`;
      return {
        isSevere: isDropping,
        symptom: "link",
        node: nodes[to]?.id ?? "",
        parts: [
          nodeName(nodes[to]?.id ?? ""),
          ` receives too slowly: ${size(queued)} queued on ${waiting}${result}`,
        ],
      };
    });
  }

  function recent({ nodes }: ClusterView): RecentTroubles {
    const at = now();
    const counters = new Map(
      nodes.flatMap(({ id, view }) => view ? [[id, view.counters]] : []),
    );
    minute.push({ at, counters });
    while ((minute[0]?.at ?? at) < at - 60_000) minute.shift();
    return new Map([...counters].flatMap(([id, current]) => {
      const old = minute[0]?.counters.get(id) ?? current;
      const rising = TROUBLES.flatMap(([name]) => {
        // It also rises in a healthy cluster: voters greet each node that lacks their feature.
        if (name === "unhandled") return [];
        const rise = (current[name] ?? 0) - (old[name] ?? 0);
        return rise > 0 ? [[name, rise] as const] : [];
      });
      return rising.length === 0 ? [] : [[id, new Map(rising)]];
    }));
  }

  function counted(risen: RecentTroubles): Problem[] {
    return TROUBLES.flatMap(([counter]) => {
      const rises = [...risen].map(([id, rising]) =>
        [id, rising.get(counter) ?? 0] as const
      ).filter(([, rise]) => rise > 0).sort(([, a], [, b]) => b - a);
      const [first] = rises;
      if (first === undefined) return [];
      const total = rises.reduce((sum, [, rise]) => sum + rise, 0);
      const others = rises.length - 1;
      const [text] = texts((name) => name === counter ? total : 0);
      const parts = [
        nodeName(first[0]),
        others === 0
          ? ""
          : ` and ${others} more ${others === 1 ? "node" : "nodes"}`,
        ` in the last minute: ${text}`,
      ];
      const symptom = SYMPTOMS[counter];
      return [{ isSevere: false, parts, ...symptom && { symptom } }];
    });
  }

  function texts(count: (counter: string) => number): string[] {
    return TROUBLES.flatMap(([counter, one, several]) => {
      const number = count(counter);
      if (number <= 0) return [];
      return [`${rounded(number)} ${number === 1 ? one : several}`];
    });
  }

  return { lost, slow, recent, counted, texts };
}
