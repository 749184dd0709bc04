/** @jsxImportSource preact */
/** The pages of a workflow and of a run. */
import type { VNode } from "preact";
import { removalNote } from "../../../admin/actions.ts";
import type { RunStory } from "../../data/runs.ts";
import { counted } from "../model/format.ts";
import { hrefOf, hrefWith, type Route } from "../model/routes.ts";
import { duration } from "../model/time_scale.ts";
import { Action } from "../parts/actions.tsx";
import {
  FeatureHead,
  type FeatureProps,
  Parent,
  Payloads,
  Related,
  Retry,
} from "../parts/feature.tsx";
import {
  Card,
  Facts,
  Finder,
  List,
  Progress,
  Tabs,
  Title,
} from "../parts/layout.tsx";
import { useAnswer, useFirstState } from "../parts/session.ts";
import { Failure, Labels, When } from "../parts/text.tsx";
import { Timeline } from "../parts/timeline.tsx";

const STUCK = ["failed", "blocked", "overdue"];

export function WorkflowPage({ route: given, feature }: FeatureProps): VNode {
  const first = useFirstState(feature, STUCK) ?? "running";
  const route = { ...given, state: given.state || first };
  const answer = useAnswer("ui.runs", {
    ...route,
    workflow: route.name,
  });
  const hrefOfRun = (id: string): string => hrefOf("workflows", route.name, id);
  return (
    <>
      <FeatureHead route={route} feature={feature} />
      <section id="runs">
        <div class="filters">
          <Tabs
            route={route}
            states={[...STUCK, "running", "done", "cancelled"]}
          />
          <Finder
            id="filter"
            label="Id of a run, or label=value"
            text={route.filter}
            to={(filter) =>
              !filter || filter.includes("=")
                ? hrefWith(route, { filter })
                : hrefOfRun(filter)}
          />
        </div>
        <List
          route={route}
          of={answer}
          empty={`There are no ${route.filter && "such "}${route.state} runs.`}
          columns={{
            run: ({ id }) => <a href={hrefOfRun(id)}>{id}</a>,
            started: ({ started }) => <When at={started} />,
            took: ({ started, ended }) =>
              ended !== null && duration(ended - started),
            due: ({ due }) => due !== null && <When at={due} />,
            labels: ({ labels = [] }) =>
              labels.length > 0 && <Labels labels={labels} />,
            error: ({ error }) =>
              error !== null && <Failure text={error.message} />,
            handled: ({ handling }) =>
              handling === "handled" && "by its parent",
            "refused steps": ({ refused }) => refused ?? false,
          }}
        />
      </section>
    </>
  );
}

export function RunPage({ route }: { route: Route }): VNode {
  const answer = useAnswer("ui.run", {
    ...route,
    workflow: route.name,
  }, true);
  const run = answer.data;
  const { labels = [], error } = run ?? {};
  return (
    <>
      <Title route={route} state={run?.state}>
        {run && <RunActions route={route} run={run} />}
      </Title>
      <Progress of={answer} />
      {run && (
        <>
          <Facts
            facts={{
              parent: run.parent && <Parent {...run.parent} />,
              failure: run.handling === "handled" && "handled by the parent",
              started: <When at={run.started} />,
              [run.ended === null ? "open for" : "took"]: duration(
                (run.ended ?? run.now) - run.started,
              ),
              labels: labels.length > 0 && <Labels labels={labels} />,
            }}
          />
          {error && (
            <Card title="Error">
              <Failure
                text={[error.message, error.stack].filter(Boolean).join("\n\n")}
              />
            </Card>
          )}
          <Card
            id="timeline"
            title="Steps"
            note={run.omitted > 0
              ? `"devts workflows show" has ${
                counted(run.omitted, "more step")
              }`
              : ""}
          >
            <Timeline run={run} />
          </Card>
          <Payloads
            values={{
              Input: run.input,
              Progress: run.progress,
              Result: run.result,
            }}
          />
          <Related key={run.state} route={route} />
        </>
      )}
    </>
  );
}

function RunActions({ route, run }: { route: Route; run: RunStory }): VNode {
  const args = [route.name, route.id];
  const awaited = run.steps.find(({ kind, state }) =>
    kind === "waitFor" && state === "waiting"
  );
  return (
    <>
      {(run.state === "failed" || run.state === "blocked" || !!run.refused) && (
        <Retry route={route} item={run} />
      )}
      {run.ended === null && (
        <Action
          action="workflows send"
          args={args}
          suggested={[awaited?.name.replace(/#\d+$/, "") ?? ""]}
        />
      )}
      {(run.ended === null || run.state === "failed") &&
        run.handling !== "handled" && (
        <Action action="workflows cancel" args={args} />
      )}
      <Action action="workflows remove" args={args} note={removalNote(run)} />
    </>
  );
}
