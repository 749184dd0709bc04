/** @jsxImportSource preact */
/** The pages of a topic and of a consumer. */
import type { VNode } from "preact";
import type {
  ConsumerStats,
  Message,
  TopicStats,
} from "../../../topics/types.ts";
import { size, time } from "../model/format.ts";
import { hrefOf, type Route, searchHref } from "../model/routes.ts";
import { Action } from "../parts/actions.tsx";
import { FeatureHead, type FeatureProps } from "../parts/feature.tsx";
import {
  Card,
  type Columns,
  Facts,
  List,
  Table,
  Title,
} from "../parts/layout.tsx";
import { useAnswer, useSession } from "../parts/session.ts";
import { Brief, Failure, When } from "../parts/text.tsx";

const MESSAGE: Columns<Message<string>> = {
  position: ({ position }) => `#${position}`,
  time: ({ time }) => <When at={time} />,
  key: ({ key }) => key && <a href={searchHref(key)}>{key}</a>,
  data: ({ data }) => <Brief text={data} />,
};
const CONSUMER: Columns<ConsumerStats> = {
  lag: ({ lag }) => lag,
  "oldest wait": ({ lag, oldestWait }) => lag > 0 ? time(oldestWait) : null,
  retrying: ({ retrying }) => retrying,
  "dead letters": ({ failed }) => failed,
};

function useStats({ name }: Route): TopicStats | undefined {
  return useSession().cluster.topics?.find((one) => one.name === name)?.stats ??
    undefined;
}

export function TopicPage({ route, feature }: FeatureProps): VNode {
  const stats = useStats(route);
  const more = {
    retained: stats && stats.end - stats.start,
    size: stats && `${size(stats.bytes)} of ${size(stats.maxBytes)}`,
    "kept for": stats && Number.isFinite(stats.maxAge) && time(stats.maxAge),
  };
  return (
    <>
      <FeatureHead route={route} feature={feature} more={more} />
      {stats && (
        <Card id="consumers" title="Consumers">
          <Table
            items={stats.consumers}
            empty="The topic has no consumers."
            columns={{
              consumer: ({ name }) => (
                <a href={hrefOf("topics", route.name, name)}>{name}</a>
              ),
              ...CONSUMER,
              "last error": ({ error }) => error && <Failure text={error} />,
              "": ({ name, failed }) =>
                failed > 0 && (
                  <a href={hrefOf("topics", route.name, name)}>
                    Show dead letters
                  </a>
                ),
            }}
          />
        </Card>
      )}
      <Messages route={route} />
    </>
  );
}

function Messages({ route }: { route: Route }): VNode {
  return (
    <Card title="Messages" note="newest first">
      <List
        route={route}
        of={useAnswer("ui.messages", route)}
        columns={MESSAGE}
        empty="No messages are retained here."
      />
    </Card>
  );
}

export function ConsumerPage({ route }: { route: Route }): VNode {
  const consumer = useStats(route)?.consumers.find(({ name }) =>
    name === route.id
  );
  const facts = Object.entries(CONSUMER).map(([name, of]) =>
    [name, consumer && of(consumer)] as const
  );
  const all = [route.name, route.id, "all"];
  return (
    <>
      <Title route={route}>
        {consumer && consumer.failed > 0 && (
          <>
            <Action action="topics retry" args={all} label="Retry all" />
            <Action action="topics discard" args={all} label="Discard all" />
          </>
        )}
      </Title>
      <Facts isLarge facts={Object.fromEntries(facts)} />
      {consumer?.error && (
        <Card title="Last error">
          <Failure text={consumer.error} />
        </Card>
      )}
      <DeadLetters route={route} />
    </>
  );
}

function DeadLetters({ route }: { route: Route }): VNode {
  return (
    <Card title="Dead letters" note="oldest first">
      <List
        route={route}
        of={useAnswer("ui.letters", route)}
        empty="There are no dead letters."
        columns={{
          ...MESSAGE,
          attempts: ({ attempts }) => attempts,
          error: ({ error }) => <Failure text={error} />,
          "": ({ position }) => (
            <span class="actions">
              <Action
                action="topics retry"
                args={[route.name, route.id, `${position}`]}
              />
              <Action
                action="topics discard"
                args={[route.name, route.id, `${position}`]}
              />
            </span>
          ),
        }}
      />
    </Card>
  );
}
