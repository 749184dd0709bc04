import type { ClusterView } from "../../cluster.ts";
import { isCommand } from "../../commands.ts";

/**
 * Returns a view with the nodes in the order of their names, and without commands. The command that serves the page
 * stays if it cannot reach a server.
 */
export function serversOf(
  cluster: ClusterView,
  nameOf: (id: string) => string,
): ClusterView {
  const { compare } = new Intl.Collator("en", { numeric: true });
  const nodes = cluster.nodes.map(({ view, ...node }) => ({
    ...node,
    view: view &&
      { ...view, lost: view.lost.filter(({ id }) => !isCommand(id)) },
  }));
  const kept = nodes.filter(({ id, view }) =>
    !isCommand(id) || id === cluster.self &&
      nodes.some((other) =>
        other.member === "alive" &&
        view?.lost.some((lost) => lost.id === other.id)
      )
  ).sort((a, b) => compare(nameOf(a.id), nameOf(b.id)));
  const places = nodes.map((node) => kept.indexOf(node));
  const links = cluster.links.flatMap(([from, to, ...rest]) => {
    const [a = -1, b = -1] = [places[from], places[to]];
    return a < 0 || b < 0 ? [] : [[a, b, ...rest] as const];
  });
  return { ...cluster, nodes: kept, links };
}
