/** @jsxImportSource preact */
/** The page of the nodes, their connections, their events and their warnings. */
import type { VNode } from "preact";
import type { ClusterView } from "../../cluster.ts";
import { counted, rounded, size, sumOf, time } from "../model/format.ts";
import { troubleTexts } from "../model/problems.ts";
import { warningsIn } from "../model/signals.ts";
import { Card, Facts, Table } from "../parts/layout.tsx";
import { useSession } from "../parts/session.ts";
import { Badge, NodeName, Sentence } from "../parts/text.tsx";

/** Maximum number of nodes in the table of connections. */
const MAX_GRID = 24;
const CONDITIONS: Readonly<Record<string, string>> = {
  suspect: "does not answer",
  stranger: "not a member",
};

export function NodesPage(): VNode {
  const { cluster, events, states, traffic } = useSession();
  const { nodes, links } = cluster;
  const warnings = warningsIn(cluster).slice(0, 50);
  const rates = traffic.flatMap(({ sent }) => sent ?? []);
  return (
    <>
      <Facts
        isLarge
        facts={{
          nodes:
            nodes.filter(({ member }) =>
              member === "alive" || member === "self"
            ).length,
          connections:
            new Set(links.map(([a, b]) => [a, b].sort().join())).size,
          "events/s": rates.length > 0 ? sumOf(rates, Number) : null,
          "in send queues": size(sumOf(links, (link) => link[3])),
        }}
      />
      <Card id="nodes" title="Nodes">
        <Nodes />
      </Card>
      <div class="columns">
        {nodes.length > 1 && <Connections {...cluster} />}
        {events.length > 0 && (
          <Card id="events" title="Events">
            <Table
              items={events.slice(0, 100)}
              columns={{
                name: ({ name }) => name,
                "events/s": ({ rate }) => rate,
                total: ({ sent }) => sent,
                "handled by": ({ handlers }) =>
                  handlers > 0
                    ? counted(handlers, "node")
                    : <span class="bad">no node</span>,
              }}
            />
          </Card>
        )}
        {states.length > 0 && (
          <Card id="states" title="Replicated state">
            <Table
              items={states}
              columns={{
                name: ({ name }) => name,
                nodes: ({ nodes }) => nodes,
                entries: ({ versions }) =>
                  versions === 1 ? "in sync" : `${versions} versions`,
                "": ({ stale }) => stale > 0 && `${stale} fetching`,
              }}
            />
          </Card>
        )}
      </div>
      {warnings.length > 0 && (
        <Card id="warnings" title="Last warnings">
          <Table
            items={warnings}
            columns={{
              ago: ({ age }) => <time>{time(age)}</time>,
              node: ({ id, ids }) => (
                <span>
                  <NodeName id={id} />{" "}
                  <small>{ids.size > 1 && `and ${ids.size - 1} more`}</small>
                </span>
              ),
              message: ({ level, message, count }) => (
                <span class={level === "error" ? "lines bad" : "lines"}>
                  <Sentence parts={[message]} />{" "}
                  <small>{count > 1 && `${count} times`}</small>
                </span>
              ),
            }}
          />
        </Card>
      )}
    </>
  );
}

/** Lists the nodes, those with troubles first. */
function Nodes(): VNode {
  const { cluster: { self, nodes, links }, traffic, troubles } = useSession();
  const lost = nodes.find(({ id }) => id === self)?.view?.lost ?? [];
  const queued = nodes.map(() => 0);
  for (const [, to, , bytes] of links) queued[to] = (queued[to] ?? 0) + bytes;
  const items = nodes.map((node, at) => {
    const isLost = node.member === "failed" || node.member === "suspect";
    const rank = isLost || node.isSilent ? 2 : Number(troubles.has(node.id));
    return { ...node, ...traffic[at], queued: queued[at] ?? 0, isLost, rank };
  });
  return (
    <Table
      items={items.sort((a, b) => b.rank - a.rank)}
      columns={{
        node: ({ id }) => (
          <span>
            <NodeName id={id} /> <small>{id === self && "this node"}</small>
          </span>
        ),
        state: ({ isLost, member, view }) => (
          <Badge
            state={isLost || !view ? CONDITIONS[member] ?? member : view.state}
          />
        ),
        up: ({ view }) => view && time(view.uptime),
        "sent/s": ({ sent }) => sent,
        "received/s": ({ received }) => received,
        handlers: ({ view }) => view && view.running,
        "send queue": ({ queued }) => size(queued),
        "since start"({ id, member, isSilent, view }) {
          if (view) {
            return troubleTexts((name) => view.counters[name] ?? 0)
              .join(" · ");
          }
          if (isSilent) return <span class="bad">does not answer in time</span>;
          if (member !== "alive") return "";
          return lost.some((one) => one.id === id)
            ? "unreachable from this node"
            : "does not use inspect()";
        },
      }}
    />
  );
}

/** Shows a cell for each pair of nodes. Of a large cluster, it shows those with lost or slow connections first. */
function Connections({ nodes, links }: ClusterView): VNode {
  const byPair = new Map(
    links.map((link) => [link[0] * nodes.length + link[1], link]),
  );
  const troubled = new Set([
    ...nodes.flatMap(({ id, view }) =>
      view?.lost.flatMap((one) => [one.id, id]) ?? []
    ),
    ...links.flatMap(([from, to, state]) =>
      state === "open" ? [] : [nodes[to]?.id, nodes[from]?.id]
    ),
  ]);
  const chosen = [...new Set([...troubled, ...nodes.map(({ id }) => id)])]
    .slice(0, MAX_GRID);
  const shown = [...nodes.entries()].filter(([, { id, member }]) =>
    member !== "failed" && chosen.includes(id)
  );

  function cellOf(from: number, to: number): VNode {
    const view = nodes[from]?.view;
    const lost = view?.lost.find(({ id }) => id === nodes[to]?.id);
    const link = byPair.get(
      view ? from * nodes.length + to : to * nodes.length + from,
    );
    if (lost) return <td key={to} class="is-failed" title={lost.why}>lost</td>;
    if (!link) {
      return <td key={to} title={from === to ? "" : "no connection"} />;
    }
    const [, , state, queued, roundTrip] = link;
    const look = state === "open"
      ? "done"
      : state === "dropping"
      ? "failed"
      : "blocked";
    return (
      <td
        key={to}
        class={`is-${look}`}
        title={`${state}, ${size(queued)} queued`}
      >
        {state === "open" && roundTrip >= 0
          ? `${rounded(roundTrip)} ms`
          : state}
      </td>
    );
  }

  const part = nodes.length > MAX_GRID
    ? `; ${shown.length} of ${nodes.length} nodes`
    : "";
  return (
    <Card
      id="links"
      title="Connections"
      note={`rows send, columns receive${part}`}
    >
      <table>
        <thead>
          <tr>
            <th />
            {shown.map(([to], at) => <th key={to}>{at + 1}</th>)}
          </tr>
        </thead>
        <tbody>
          {shown.map(([from, { id }], at) => (
            <tr key={id}>
              <th scope="row">
                {at + 1} <NodeName id={id} />
              </th>
              {shown.map(([to]) => cellOf(from, to))}
            </tr>
          ))}
        </tbody>
      </table>
    </Card>
  );
}
