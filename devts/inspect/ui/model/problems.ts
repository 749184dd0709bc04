/** Finds the problems of nodes and their connections. */
import type { ClusterView } from "../../cluster.ts";
import { rounded, size } from "./format.ts";

/** A part of a sentence: text, the id of a node, or a name that may link to a page. */
export type Part = string | { readonly node: string } | {
  readonly name: string;
  readonly href?: string;
};

/** A problem with the text that describes it. */
export interface Problem {
  readonly isSevere: boolean;
  readonly parts: readonly Part[];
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
  /** Identifies a problem that a healthy cluster also has for a moment, as during a handoff. It shows only if it lasts. */
  readonly transient?: string;
}

/** By how much the counters of problems have risen in the last minute, by node. */
export type RecentTroubles = ReadonlyMap<string, ReadonlyMap<string, number>>;

/**
 * Counters of problems, each with a noun in the singular and in the plural. Two others also rise in a healthy
 * cluster, as they include the traffic of devts itself: `undelivered` and `unhandled`.
 */
const TROUBLES: readonly (readonly [string, string, string])[] = [
  ["handlerErrors", "handler error", "handler errors"],
  ["handlersStuck", "stuck handler", "stuck handlers"],
  ["dropped", "event dropped", "events dropped"],
  ["missed", "event missed", "events missed"],
  ["overflowed", "event overflowed", "events overflowed"],
  ["deliveriesFailed", "failed delivery", "failed deliveries"],
  ["invalid", "invalid event", "invalid events"],
  ["refused", "refused connection", "refused connections"],
];
/** The counters that an outage raises. */
const SYMPTOMS: { readonly [counter: string]: Problem["symptom"] } = {
  handlerErrors: "errors",
  handlersStuck: "errors",
  dropped: "loss",
  missed: "loss",
  deliveriesFailed: "errors",
};

export function damagedFiles({ nodes }: ClusterView): Problem[] {
  return nodes.flatMap(({ id, view }) =>
    (view?.damage ?? []).map((text) => ({
      isSevere: true,
      parts: ["On ", { node: id }, `, ${text}`],
    }))
  );
}

export function lostLinks({ nodes }: ClusterView): Problem[] {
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
    const reason = `: ${
      why.replace("cannot be dialled: Cannot connect to ", "")
    }`;
    const problem = { isSevere: true, symptom: "link", node: id } as const;
    if (from.length > 1) {
      const who = `${from.length} nodes have no connection to `;
      return [{ ...problem, parts: [who, { node: id }, reason] }];
    }
    const isMutual = byNode.get(first)?.from.join() === id;
    // The other one of the two has the same problem.
    if (isMutual && first < id) return [];
    const parts = isMutual
      ? [{ node: id }, " and ", { node: first }, " have no connection"]
      : [{ node: first }, " has no connection to ", { node: id }];
    return [{ ...problem, parts: [...parts, reason] }];
  });
}

export function slowLinks({ nodes, links }: ClusterView): Problem[] {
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
        { node: nodes[to]?.id ?? "" },
        ` receives too slowly: ${size(queued)} queued on ${waiting}${result}`,
      ],
    };
  });
}

/** Remembers the counters of the last minute. */
export class Troubles {
  /** The oldest first. */
  readonly #minute: {
    readonly at: number;
    readonly counters: ReadonlyMap<string, { readonly [name: string]: number }>;
  }[] = [];

  add({ nodes }: ClusterView, at: number): RecentTroubles {
    const minute = this.#minute;
    const counters = new Map(
      nodes.flatMap(({ id, view }) => view ? [[id, view.counters]] : []),
    );
    minute.push({ at, counters });
    while ((minute[0]?.at ?? at) < at - 60_000) minute.shift();
    return new Map(nodes.flatMap(({ id, view }) => {
      if (!view) return [];
      const current = view.counters;
      const old =
        minute.find((one) => one.counters.has(id))?.counters.get(id) ?? current;
      const rising = TROUBLES.flatMap(([name]) => {
        if (view.hasOnlyBuiltIn && SYMPTOMS[name] === "loss") return [];
        const rise = (current[name] ?? 0) - (old[name] ?? 0);
        return rise > 0 ? [[name, rise] as const] : [];
      });
      return rising.length === 0 ? [] : [[id, new Map(rising)]];
    }));
  }
}

/** Returns one problem for each counter, with the node on which it has risen most. */
export function risenCounters(risen: RecentTroubles): Problem[] {
  return TROUBLES.flatMap(([counter]) => {
    const rises = [...risen].map(([id, rising]) =>
      [id, rising.get(counter) ?? 0] as const
    ).filter(([, rise]) => rise > 0).sort(([, a], [, b]) => b - a);
    const [first] = rises;
    if (first === undefined) return [];
    const total = rises.reduce((sum, [, rise]) => sum + rise, 0);
    const others = rises.length - 1;
    const [text] = troubleTexts((name) => name === counter ? total : 0);
    const parts = [
      { node: first[0] },
      others === 0
        ? ""
        : ` and ${others} more ${others === 1 ? "node" : "nodes"}`,
      ` in the last minute: ${text}`,
    ];
    const symptom = SYMPTOMS[counter];
    return [{ isSevere: false, parts, ...symptom && { symptom } }];
  });
}

/** Returns a text for each counter of problems that is not 0. */
export function troubleTexts(count: (counter: string) => number): string[] {
  return TROUBLES.flatMap(([counter, one, several]) => {
    const number = count(counter);
    if (number <= 0) return [];
    return [`${rounded(number)} ${number === 1 ? one : several}`];
  });
}
