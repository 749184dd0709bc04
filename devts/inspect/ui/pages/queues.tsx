/** @jsxImportSource preact */
/** The pages of a queue and of a job. */
import type { VNode } from "preact";
import { time } from "../model/format.ts";
import { hrefOf, type Route, searchHref } from "../model/routes.ts";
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
  List,
  Progress,
  Table,
  Tabs,
  Title,
} from "../parts/layout.tsx";
import { useAnswer, useFirstState, useSession } from "../parts/session.ts";
import { Brief, Failure, NodeName, When } from "../parts/text.tsx";

const STATES = ["failed", "ready", "running", "delayed", "done", "cancelled"];

export function QueuePage({ route, feature }: FeatureProps): VNode {
  const { name, figures } = feature;
  const { cluster } = useSession();
  const { stats, outbox, failed = [] } =
    cluster.queues?.find((one) => one.name === name) ?? {};
  const first = useFirstState(feature, ["failed", "ready"]) ?? "done";
  const more = {
    delayed: stats?.delayed,
    "oldest wait": stats && figures["ready"] ? time(stats.oldestWait) : "",
    "in the outbox": outbox?.count,
  };
  return (
    <>
      <FeatureHead route={route} feature={feature} more={more}>
        {failed.length > 0 && (
          <Action
            action="jobs retry-all"
            args={[name]}
            note="Runs that have failed with them need their own retry."
          />
        )}
        <Action
          action={stats?.paused ? "jobs resume" : "jobs pause"}
          args={[name]}
        />
      </FeatureHead>
      <Jobs route={{ ...route, state: route.state || first }} />
    </>
  );
}

function Jobs({ route }: { route: Route }): VNode {
  return (
    <section id="jobs">
      <Tabs route={route} states={STATES} />
      <List
        route={route}
        of={useAnswer("ui.jobs", route)}
        empty={`There are no ${route.state} jobs.`}
        columns={{
          job: ({ id }) => (
            <a class="id" href={hrefOf("queues", route.name, id)}>{id}</a>
          ),
          group: ({ group }) => group,
          added: ({ added }) => <When at={added} />,
          run: ({ parent }) =>
            parent && (
              <a href={hrefOf("workflows", parent.workflow, parent.id)}>
                {parent.id}
              </a>
            ),
          attempts: ({ attempts }) => attempts,
          data: ({ data }) => data && <Brief text={data} />,
          result: ({ result }) => result && <Brief text={result} />,
          error: ({ error }) => error && <Failure text={error} />,
          handled: ({ handling }) => handling === "handled" && "by its run",
        }}
      />
    </section>
  );
}

export function JobPage({ route }: { route: Route }): VNode {
  const answer = useAnswer("ui.job", route, true);
  const job = answer.data;
  return (
    <>
      <Title route={route} state={job?.cancelled ? "cancelled" : job?.state}>
        {job?.state === "failed" && <Retry route={route} item={job} />}
        {job && <Action action="jobs remove" args={[route.name, route.id]} />}
      </Title>
      <Progress of={answer} />
      {job && (
        <>
          <Facts
            facts={{
              "awaited by": job.parent && <Parent {...job.parent} />,
              failure: job.handling === "handled" && "handled by the run",
              key: job.key && <a href={searchHref(job.key)}>{job.key}</a>,
              group: job.group,
              attempts: job.attempts,
              priority: job.priority || "",
              added: <When at={job.added} />,
              due: job.state === "waiting" && job.due > 0 && (
                <When at={job.due} />
              ),
              started: job.started > 0 && <When at={job.started} />,
              ended: job.ended > 0 && <When at={job.ended} />,
              worker: job.node && <NodeName id={job.node} />,
            }}
          />
          {job.error && (
            <Card title="Last error">
              <Failure text={job.error} />
            </Card>
          )}
          {job.failures.length > (job.cancelled ? 0 : 1) && (
            <Card id="failures" title="Last failed attempts">
              <Table
                items={job.failures.toReversed()}
                columns={{
                  attempt: ([attempt]) => `#${attempt}`,
                  ended: ([, ended]) => <When at={ended} />,
                  error: ([, , error]) => <Failure text={error} />,
                }}
              />
            </Card>
          )}
          <Payloads
            values={{
              Data: job.data,
              Progress: job.progress,
              Result: job.result,
            }}
          />
          {!job.parent && <Related route={route} />}
        </>
      )}
    </>
  );
}
