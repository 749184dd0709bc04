/** @jsxImportSource preact */
/** The components that the pages of all features and items have in common. */
import type { ComponentChild, ComponentChildren, VNode } from "preact";
import type { RunParent } from "../../../work/children.ts";
import type { MatchLine } from "../../data/search.ts";
import { FAILURES, type FeatureLine } from "../model/features.ts";
import { rounded } from "../model/format.ts";
import { hrefOf, type Route } from "../model/routes.ts";
import { Action } from "./actions.tsx";
import {
  Card,
  type Columns,
  Facts,
  Progress,
  Table,
  Title,
} from "./layout.tsx";
import { Backlogs } from "./problems.tsx";
import { useAnswer, useSession } from "./session.ts";
import { Badge, Failure, Json, Labels } from "./text.tsx";

const PAGES = { object: "objects", run: "workflows", job: "queues" } as const;

export interface FeatureProps {
  readonly route: Route;
  readonly feature: FeatureLine;
}

export const MATCH_COLUMNS: Columns<MatchLine> = {
  item: ({ kind, feature, key }) => (
    <a href={hrefOf(PAGES[kind], feature, key)}>{key}</a>
  ),
  kind: ({ kind, feature }) => (
    <span>
      {kind} of <b>{feature}</b>
    </span>
  ),
  state: ({ state }) => state && <Badge state={state} />,
  labels: ({ labels }) => labels.length > 0 && <Labels labels={labels} />,
};

/** Shows a figure of a feature. Failures stand out, and zeros fade. */
export function Figure(
  { feature, head }: { feature: FeatureLine; head: string },
): VNode {
  const value = feature.figures[head] ?? null;
  if (!value) return <span class="soft">{value ?? "–"}</span>;
  return FAILURES.includes(head)
    ? <b class="bad">{rounded(value)}</b>
    : <span>{rounded(value)}</span>;
}

/** The top of a feature's page. Its children are the actions. */
export function FeatureHead(
  { route, feature, more, children }: FeatureProps & {
    more?: Record<string, ComponentChild>;
    children?: ComponentChildren;
  },
): VNode {
  const { backlogs } = useSession();
  const figures = Object.keys(feature.figures).map((head) =>
    [head, <Figure key={head} feature={feature} head={head} />] as const
  );
  return (
    <>
      <Title route={route} state={feature.note}>{children}</Title>
      <Facts isLarge facts={{ ...Object.fromEntries(figures), ...more }} />
      <Backlogs
        backlogs={backlogs.filter(({ name }) => name === feature.name)}
      />
      {feature.reports.some(({ stuck }) => stuck) && (
        <StuckItems route={route} />
      )}
    </>
  );
}

function StuckItems({ route: { page, name } }: { route: Route }): VNode {
  const stuck = useAnswer("ui.stuck", { name });
  return (
    <Card title="Stuck items" note="published, but not taken by their targets">
      <Progress of={stuck} />
      <Table
        items={stuck.data ?? []}
        columns={{
          from: ({ key }) =>
            page === "objects"
              ? <a href={hrefOf(page, name, key)}>{key}</a>
              : key,
          to: ({ target }) => target,
          error: ({ error }) => <Failure text={error} />,
          "": ({ id }) => <StuckActions id={id} />,
        }}
      />
    </Card>
  );
}

export function StuckActions({ id }: { id: string }): VNode {
  return (
    <span class="actions">
      <Action action="stuck retry" args={[id]} />
      <Action action="stuck discard" args={[id]} />
    </span>
  );
}

/** Retries a job or a run. If its parent has failed with it, the dialog names the run that continues. */
export function Retry(
  { route, item }: {
    route: Route;
    item: { failedRun?: RunParent | null; handling?: string };
  },
): VNode | null {
  const { failedRun, handling } = item;
  const isJob = route.page === "queues";
  if (handling === "handled") return null;
  if (failedRun) {
    const note = `The run below has failed with this ${
      isJob ? "job" : "child"
    }, and retries it.`;
    return (
      <Action
        action="workflows retry"
        args={[failedRun.workflow, failedRun.id]}
        note={note}
      />
    );
  }
  const note = handling
    ? "Its run is still working, and repeats it unless it goes on without it."
    : "";
  return (
    <Action
      action={isJob ? "jobs retry" : "workflows retry"}
      args={[route.name, route.id]}
      note={note}
    />
  );
}

export function Parent({ workflow, id, step }: RunParent): VNode {
  return (
    <span>
      <a href={hrefOf("workflows", workflow, id)}>{workflow} / {id}</a>{" "}
      <small>step {step}</small>
    </span>
  );
}

/** Shows values side by side, except the empty ones. */
export function Payloads(
  { values }: { values: Record<string, string | null | undefined> },
): VNode {
  return (
    <div class="columns">
      {Object.entries(values).map(([title, text]) =>
        text
          ? (
            <Card key={title} title={title}>
              <Json text={text} />
            </Card>
          )
          : null
      )}
    </div>
  );
}

/** Lists the other items that have the id of this one, as their own or as a label. */
export function Related(
  { route: { name, id } }: { route: Route },
): VNode | null {
  const found = useAnswer("ui.matches", { filter: id });
  const { items = [], note } = found.data ?? {};
  const others = items.filter(({ feature, key }) =>
    feature !== name || key !== id
  );
  if (others.length === 0 && !note && !found.error) return null;
  return (
    <Card id="related" title="Related" note="the same id, or a label with it">
      <Progress of={found} />
      {note && <p class="notice">{note}</p>}
      <Table items={others} columns={MATCH_COLUMNS} />
    </Card>
  );
}
