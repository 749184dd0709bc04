/**
 * The script of the dashboard. Names and messages of users only become text nodes. After a change here or in a
 * file that it imports, run `deno task generate`.
 */
import type { ClusterView } from "../cluster.ts";
import type { PageDocument } from "./dom.ts";
import { pageElements } from "./elements.ts";
import { PageFeatures } from "./features.ts";
import { pageHistory } from "./history.ts";
import { type LinksWindow, pageLinks } from "./links.ts";
import { pageNodes } from "./nodes.ts";
import { pageObjects } from "./objects.ts";
import { pageOutages } from "./outages.ts";
import { pageProblems, problemItems } from "./problems.ts";
import { pageQueues } from "./queues.ts";
import { pageRows } from "./rows.ts";
import { pageRuns } from "./runs.ts";
import { serversOf } from "./servers.ts";
import { pageTables } from "./tables.ts";
import { pageTopics } from "./topics.ts";
import { pageTrends } from "./trends.ts";
import { pageWorkflows } from "./workflows.ts";

/** The parts of `window` that the page uses. */
export interface PageWindow extends LinksWindow {
  readonly location: { readonly origin: string; readonly pathname: string };
  readonly performance: { now(): number };
  fetch(
    url: string,
    init?: { method: string; headers: Record<string, string> },
  ): Promise<{
    readonly ok: boolean;
    readonly status: number;
    text(): Promise<string>;
  }>;
  setTimeout(callback: () => void, delay: number): unknown;
}

/** Asks the node for the state of the cluster at intervals, and shows it. */
export function runPage(
  document: PageDocument,
  window: PageWindow,
): void {
  // Without the name and the password that the address may have: requests refuse them.
  const { origin, pathname } = window.location;
  const base = origin + pathname.replace(/\/?$/, "/");
  const elements = pageElements(document, base);
  const { find, make, nodeName, rounded, size } = elements;
  const history = pageHistory();
  const elapsed = (): number => window.performance.now();
  const problems = pageProblems(elements, elapsed);
  const tables = pageTables(elements, history);
  const features = new PageFeatures(elements, ask, elapsed);
  const showQueues = pageQueues(elements, features);
  const showTopics = pageTopics(elements, features);
  const runs = pageRuns(elements, features, ask);
  const showWorkflows = pageWorkflows(elements, features, runs);
  const showObjects = pageObjects(
    elements,
    pageRows(
      elements,
      async (query) => JSON.parse(await ask(`rows?${query}`)),
    ),
  );
  const showNodes = pageNodes(elements, history, problems);
  const showOutages = pageOutages(elements);
  const showTrends = pageTrends(elements);
  const showLinks = pageLinks(elements, document, window);

  /** Returns the body of the response to a request. Rejects with the reason if that fails. */
  async function ask(
    route: string,
    init?: Parameters<PageWindow["fetch"]>[1],
  ): Promise<string> {
    const response = await window.fetch(base + route, init);
    const text = await response.text();
    if (response.ok) return text;
    // A proxy answers with a document.
    const isPlain = text !== "" && !text.includes("</");
    throw new Error(isPlain ? text.trim() : `status ${response.status}`);
  }

  function show(cluster: ClusterView): void {
    const { nodes, links } = cluster;
    document.title = `${cluster.cluster} – devts`;
    find("cluster").textContent = cluster.cluster;
    const recent = problems.recent(cluster);
    const perSecond = showNodes(cluster, recent);
    const found = [
      ...showObjects(cluster),
      ...showQueues(cluster),
      ...showTopics(cluster),
      ...showWorkflows(cluster),
      ...problems.lost(cluster),
      ...problems.slow(cluster),
      ...tables.showEvents(cluster),
      ...tables.showStates(cluster),
      ...problems.counted(recent),
    ].sort((a, b) => Number(b.isSevere) - Number(a.isSevere));
    tables.showWarnings(cluster);
    showLinks(cluster);
    const alive =
      nodes.filter(({ member }) => member === "alive" || member === "self")
        .length;
    const queued = links.reduce((sum, [, , , bytes]) => sum + bytes, 0);
    const pairs = new Set(
      links.map(([a, b]) => Math.min(a, b) * nodes.length + Math.max(a, b)),
    );
    const facts = [
      [rounded(alive), alive === 1 ? "node" : "nodes"],
      [rounded(pairs.size), pairs.size === 1 ? "connection" : "connections"],
      [!history.hasRates ? "…" : rounded(perSecond), "events/s"],
      [size(queued), "in send queues"],
    ] as const;
    find("facts").replaceChildren(
      ...facts.map(([value, text]) =>
        make("div", "", make("strong", "", value), make("span", "", text))
      ),
    );
    const hasBacklogs = showTrends(cluster);
    const { others, outages } = showOutages(cluster, found);
    const hasShownAny = hasBacklogs || outages > 0;
    find("problems-section").hidden = hasShownAny && others.length === 0;
    find("problems-title").textContent = hasShownAny
      ? "Other problems"
      : "Problems";
    find("problems").replaceChildren(
      ...others.length === 0
        ? [make("li", "fine", "No problems.")]
        : problemItems(elements, others),
    );
    history.remember(cluster);
  }

  async function refresh(): Promise<void> {
    let pause = 1_000;
    if (!document.hidden) {
      try {
        const cluster: ClusterView = JSON.parse(await ask("cluster"));
        // Large clusters are asked less often, once there are rates.
        if (history.hasRates) {
          pause = Math.max(pause, cluster.nodes.length * 20);
        }
        elements.know(cluster.known ?? []);
        show(serversOf(cluster, elements.nameOf));
        const now = new Date().toLocaleTimeString();
        find("status").replaceChildren(
          "seen from ",
          nodeName(cluster.self),
          ` at ${now}`,
        );
        find("status").className = "";
      } catch (error) {
        find("status").textContent = `no answer: ${error}; retrying`;
        find("status").className = "bad";
      }
    }
    window.setTimeout(refresh, pause);
  }

  refresh();
}
