import type { ClusterView } from "../cluster.ts";
import type { PageElement } from "./dom.ts";
import type { PageElements } from "./elements.ts";
import type { PageHistory } from "./history.ts";
import type { PageProblems, RecentTroubles } from "./problems.ts";

/** Shows the table of nodes. Returns how many events they send per second. */
export type ShowNodes = (
  cluster: ClusterView,
  recent: RecentTroubles,
) => number;

/** Returns the function that shows the table of nodes. */
export function pageNodes(
  { make, nodeName, rounded, size, table, time }: PageElements,
  history: PageHistory,
  problems: PageProblems,
): ShowNodes {
  const CONDITIONS: { readonly [state: string]: string } = {
    alive: "alive",
    suspect: "does not answer",
    stranger: "not a member",
    failed: "failed",
    left: "left",
  };

  function showNodes(
    { self, nodes, links }: ClusterView,
    recent: RecentTroubles,
  ): number {
    const waiting = new Map<number, number>();
    for (const [, to, , queued] of links) {
      waiting.set(to, (waiting.get(to) ?? 0) + queued);
    }
    const own = nodes.find(({ id }) => id === self)?.view;
    const lost = new Set(own?.lost.map(({ id }) => id));
    let total = 0;
    const rows = nodes.map(({ id, member, isSilent, view }, at) => {
      const perSecond = (counter: string): number =>
        view === null ? 0 : history.rateOf(id, view, counter);
      const sent = perSecond("sent");
      total += sent;
      const troubles = problems.texts((name) => view?.counters[name] ?? 0);
      const isLost = member === "failed" || member === "suspect";
      const condition = isLost || view === null
        ? CONDITIONS[member] ?? member
        : view.state;
      const className = isLost
        ? "dot lost"
        : view !== null && view.state !== "ready"
        ? "dot other"
        : isSilent || recent.has(id)
        ? "dot troubled"
        : "dot";
      const name = make("span", "", make("i", className), nodeName(id));
      if (id === self) name.append(make("small", "", " this node"));
      const queued = waiting.get(at) ?? 0;
      const cells = view === null
        ? [
          condition,
          "–",
          "–",
          "–",
          "–",
          size(queued),
          silence(member, isSilent, lost.has(id)),
        ]
        : [
          condition,
          time(view.uptime),
          rounded(sent),
          rounded(perSecond("received")),
          rounded(view.running),
          size(queued),
          make("span", "troubles", troubles.join(" · ")),
        ];
      const order = (isLost || isSilent ? -1e12 : 0) -
        (recent.get(id)?.size ?? 0) * 1e10 - queued;
      return { order, cells: [name, ...cells] };
    });
    table(
      "nodes",
      [
        "node",
        "state",
        "up",
        "sent/s",
        "received/s",
        "handlers",
        "send queue",
        "since start",
      ],
      rows.sort((a, b) => a.order - b.order).map(({ cells }) => cells),
      "",
    );
    return total;
  }

  /** Says why there are no details of a node. */
  function silence(
    member: string,
    isSilent: boolean,
    isLost: boolean,
  ): PageElement {
    if (isSilent) return make("span", "bad", "does not answer in time");
    const why = isLost
      ? "unreachable from this node"
      : "does not use inspect()";
    return make("span", "troubles", member === "alive" ? why : "");
  }

  return showNodes;
}
