import type { ClusterView } from "../cluster.ts";
import type { PageCanvas, PageDocument, PageDrawing } from "./dom.ts";
import type { PageElements } from "./elements.ts";

type NodeEntry = ClusterView["nodes"][number];
type LinkEntry = ClusterView["links"][number];

/** The parts of `window` that the drawing of links uses. */
export interface LinksWindow {
  readonly devicePixelRatio: number;
  getComputedStyle(element: object): { getPropertyValue(name: string): string };
}

/**
 * Returns the function that draws a cell for each pair of nodes: the row sends, the column
 * receives.
 */
export function pageLinks(
  { find, nameOf, named, rounded, size }: PageElements,
  document: PageDocument,
  window: LinksWindow,
): (cluster: ClusterView) => void {
  function showLinks({ nodes, links }: ClusterView): void {
    find("links-section").hidden = nodes.length < 2;
    const canvas = find("links") as PageCanvas;
    const drawing = canvas.getContext("2d");
    if (drawing === null) return;
    const count = nodes.length;
    const longest = Math.max(...nodes.map(({ id }) => labelOf(id).length));
    const label = count <= 24 ? Math.max(96, 32 + 7 * longest) : 0;
    const top = label > 0 ? 20 : 0;
    const cell = Math.min(
      56,
      Math.max(2, (canvas.clientWidth - label) / count),
    );
    const height = top + cell * count;
    canvas.width = canvas.clientWidth * window.devicePixelRatio;
    canvas.height = height * window.devicePixelRatio;
    canvas.style.height = `${height}px`;
    drawing.scale(window.devicePixelRatio, window.devicePixelRatio);
    const styles = window.getComputedStyle(document.documentElement);
    const color = (name: string): string =>
      styles.getPropertyValue(`--${name}`);
    const byPair = new Map(
      links.map((link) => [link[0] * count + link[1], link]),
    );
    const lost = new Set(
      nodes.flatMap(({ view }, from) =>
        (view?.lost ?? []).map(({ id }) =>
          from * count + nodes.findIndex((node) => node.id === id)
        )
      ),
    );
    drawing.font = "12px system-ui, sans-serif";
    drawing.textBaseline = "middle";
    for (let from = 0; from < count; from++) {
      const y = top + from * cell;
      if (label > 0) {
        drawLabels(
          drawing,
          nodes[from],
          from,
          { label, top, cell },
          color("soft"),
        );
      }
      for (let to = 0; to < count; to++) {
        if (from === to) continue;
        const link = byPair.get(from * count + to) ??
          (nodes[from]?.view === null
            ? byPair.get(to * count + from)
            : undefined);
        const isLost = lost.has(from * count + to);
        const place = { x: label + to * cell, y, cell };
        drawCell(drawing, link, isLost, place, color);
      }
    }
    if (cell < 6) {
      // One lost connection would be a dot.
      drawing.fillStyle = color("bad");
      for (const pair of lost) {
        const [x, y] = [pair % count, Math.floor(pair / count)];
        drawing.fillRect(label + x * cell - 2, top + y * cell - 2, 6, 6);
      }
    }
    canvas.onmousemove = ({ offsetX, offsetY }) => {
      const from = Math.floor((offsetY - top) / cell);
      const to = Math.floor((offsetX - label) / cell);
      const [a, b] = [nodes[from], nodes[to]];
      if (!a || !b || a === b) return;
      const text = linkText(a, b, byPair.get(from * count + to));
      find("link").replaceChildren(...named(text));
    };
  }

  function linkText(
    from: NodeEntry,
    to: NodeEntry,
    link: LinkEntry | undefined,
  ): string {
    const state = link === undefined
      ? from.view?.lost.find(({ id }) => id === to.id)?.why ?? "no connection"
      : `${link[2]}, ${size(link[3])} queued` +
        (link[4] < 0 ? "" : `, round trip ${link[4]} ms`);
    return `${nameOf(from.id)} → ${nameOf(to.id)}: ${state}`;
  }

  /** Draws the cell of a link, with its value if there is room for it. */
  function drawCell(
    drawing: PageDrawing,
    link: LinkEntry | undefined,
    isLost: boolean,
    { x, y, cell }: { x: number; y: number; cell: number },
    color: (name: string) => string,
  ): void {
    const gap = cell > 8 ? 2 : cell > 4 ? 1 : 0;
    const side = Math.ceil(cell) - gap;
    drawing.fillStyle = color(isLost ? "bad" : colorOf(link));
    drawing.fillRect(Math.round(x), Math.round(y), side, side);
    if (cell < 34 || link === undefined) return;
    const isDark = ["farther", "warn", "bad"].includes(colorOf(link));
    drawing.fillStyle = color(isDark ? "on-dark" : "on-link");
    drawing.textAlign = "center";
    drawing.fillText(valueOf(link), x + cell / 2 - 1, y + cell / 2, cell - 4);
  }

  function drawLabels(
    drawing: PageDrawing,
    node: NodeEntry | undefined,
    at: number,
    { label, top, cell }: { label: number; top: number; cell: number },
    color: string,
  ): void {
    drawing.fillStyle = color;
    drawing.textAlign = "left";
    drawing.fillText(
      `${at + 1}  ${labelOf(node?.id ?? "")}`,
      0,
      top + (at + 0.5) * cell,
      label - 8,
    );
    drawing.textAlign = "center";
    drawing.fillText(String(at + 1), label + (at + 0.5) * cell, top / 2);
  }

  /** Cuts a long name in the middle, as names differ at their end. */
  function labelOf(id: string): string {
    const name = nameOf(id);
    return name.length > 20 ? `${name.slice(0, 9)}…${name.slice(-10)}` : name;
  }

  function colorOf(link: LinkEntry | undefined): string {
    if (link === undefined) return "none";
    const [, , state, , roundTrip] = link;
    if (state === "dropping") return "bad";
    if (state !== "open") return "warn";
    return roundTrip < 5 ? "near" : roundTrip < 50 ? "far" : "farther";
  }

  function valueOf([, , , queued, roundTrip]: LinkEntry): string {
    if (queued > 65_536) return size(queued);
    if (roundTrip < 0) return "";
    return roundTrip < 1_000
      ? `${rounded(roundTrip)} ms`
      : `${rounded(roundTrip / 1_000)} s`;
  }

  return showLinks;
}
