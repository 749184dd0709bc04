/** @jsxImportSource preact */
/** The frame of the dashboard, and the choice of its page. */
import type { VNode } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import type { Status } from "./model/monitor.ts";
import { KINDS, type Route, searchHref } from "./model/routes.ts";
import { NodesPage } from "./pages/nodes.tsx";
import { ObjectPage, ObjectsPage } from "./pages/objects.tsx";
import { Overview } from "./pages/overview.tsx";
import { JobPage, QueuePage } from "./pages/queues.tsx";
import { SearchPage } from "./pages/search.tsx";
import { ConsumerPage, TopicPage } from "./pages/topics.tsx";
import { RunPage, WorkflowPage } from "./pages/workflows.tsx";
import { Confirmation, type Outcome } from "./parts/actions.tsx";
import { Finder } from "./parts/layout.tsx";
import { Outages } from "./parts/problems.tsx";
import { type Proposal, SessionContext, useSession } from "./parts/session.ts";
import { NodeName } from "./parts/text.tsx";

/** The page of each kind of feature, and that of its items. */
const PAGES = {
  workflows: [WorkflowPage, RunPage],
  queues: [QueuePage, JobPage],
  topics: [TopicPage, ConsumerPage],
  objects: [ObjectsPage, ObjectPage],
} as const;

/** `error` says why the status is outdated, or is empty. */
export function App(
  { status, error, route }: { status: Status; error: string; route: Route },
): VNode {
  const { cluster, outages, others } = status;
  const [proposal, propose] = useState<Proposal | null>(null);
  const [result, setResult] = useState<Outcome | null>(null);
  const [changes, setChanges] = useState(0);
  const place = JSON.stringify([route.page, route.name, route.id]);
  const text = route.page === "search" ? route.filter : "";
  const problems = outages.length + others.length;
  useLayoutEffect(() => {
    document.title = [text, route.id, route.name, cluster.cluster, "devts"]
      .filter(Boolean).join(" – ");
    setResult(null);
    propose(null);
    document.querySelector("main")?.focus({ preventScroll: true });
  }, [place, text]);
  useLayoutEffect(() => {
    if (proposal) setResult(null);
  }, [proposal]);
  useLayoutEffect(() => void scrollTo(0, 0), [place, route.after]);

  function onOutcome(outcome: Outcome): void {
    setResult(outcome);
    setChanges((count) => count + 1);
  }

  return (
    <SessionContext.Provider value={{ ...status, changes, propose }}>
      <header>
        <b>{cluster.cluster}</b>
        <nav class="tabs" aria-label="Main">
          <a href="#/" aria-current={route.page !== "nodes"}>
            Application{" "}
            {problems > 0 && (
              <span class="badge is-failed" title="Problems">{problems}</span>
            )}
          </a>
          <a href="#/nodes" aria-current={route.page === "nodes"}>Nodes</a>
        </nav>

        <Finder
          id="search"
          label="Search a key, an id or a label"
          text={text}
          to={(text) => text ? searchHref(text) : "#/"}
        />
      </header>
      <main tabIndex={-1}>
        {error && (
          <p id="status" class="notice is-failed" role="alert">{error}</p>
        )}
        <Outages />
        <Content key={place} route={route} />
      </main>
      <footer>
        Seen from <NodeName id={cluster.self} />
        {!cluster.canRetry &&
          ". Read-only: for actions, pass allowActions: true to inspect()."}
      </footer>
      <p id="result" role="status">
        {result && (
          <span class={`notice is-${result.state}`}>{result.text}</span>
        )}
      </p>
      {proposal && (
        <Confirmation
          proposal={proposal}
          onClose={() => propose(null)}
          onOutcome={onOutcome}
        />
      )}
    </SessionContext.Provider>
  );
}

function Content({ route }: { route: Route }): VNode {
  const { features } = useSession();
  const { page, name, id } = route;
  if (page === "nodes") return <NodesPage />;
  if (page === "search") return <SearchPage route={route} />;
  const kind = KINDS.find((one) => one === page);
  if (!kind || !name) return <Overview />;
  const [FeaturePage, ItemPage] = PAGES[kind];
  if (id) return <ItemPage route={route} />;
  // Only the nodes that use `inspect` report their objects, but all can be read.
  const feature =
    features.find((one) => one.kind === kind && one.name === name) ??
      { kind, name, href: "", note: "no figures", figures: {}, reports: [] };
  return <FeaturePage route={route} feature={feature} />;
}
