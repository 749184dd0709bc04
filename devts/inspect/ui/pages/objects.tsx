/** @jsxImportSource preact */
/** The pages of a class of objects and of one object. */
import type { VNode } from "preact";
import type { ObjectStory } from "../../data/objects.ts";
import { size } from "../model/format.ts";
import { hrefOf, hrefWith, type Route } from "../model/routes.ts";
import {
  FeatureHead,
  type FeatureProps,
  Related,
  StuckActions,
} from "../parts/feature.tsx";
import {
  Card,
  Facts,
  Finder,
  List,
  Pager,
  Progress,
  Table,
  Title,
} from "../parts/layout.tsx";
import { useAnswer, useSession } from "../parts/session.ts";
import {
  Brief,
  Failure,
  Json,
  Labels,
  NodeName,
  When,
} from "../parts/text.tsx";

/** Number of rows up to which their values are shown unfolded. */
const FEW = 5;

type Details = NonNullable<ObjectStory["details"]>;

export function ObjectsPage({ route, feature }: FeatureProps): VNode {
  const largest = feature.reports.flatMap((one) => one.largest).sort((a, b) =>
    b[1] - a[1]
  ).slice(0, 5);
  return (
    <>
      <FeatureHead route={route} feature={feature} />
      <Keys route={route} />
      <div class="columns">
        <Card id="owners" title="Owners">
          <Table
            items={feature.reports.filter(({ owned }) => owned > 0)}
            empty="No inspected node owns a partition."
            columns={{
              node: ({ id }) => <NodeName id={id} />,
              partitions: ({ owned }) => owned,
              "in memory": ({ objects }) => objects,
            }}
          />
        </Card>
        <Card id="largest" title="Largest in memory">
          <Table
            items={largest}
            empty="No object is in memory."
            columns={{
              key: ([key]) => (
                <a href={hrefOf("objects", route.name, key)}>{key}</a>
              ),
              size: ([, bytes]) => size(bytes),
            }}
          />
        </Card>
      </div>
    </>
  );
}

function Keys({ route }: { route: Route }): VNode {
  return (
    <section id="keys">
      <div class="filters">
        <h2>Keys</h2>
        <Finder
          id="filter"
          label="Start of a key, or label=value"
          text={route.filter}
          to={(filter) => hrefWith(route, { filter })}
        />
      </div>
      <List
        route={route}
        of={useAnswer("ui.objects", route)}
        empty="No object was found."
        columns={{
          key: ({ key }) => (
            <a href={hrefOf("objects", route.name, key)}>{key}</a>
          ),
          labels: ({ labels }) =>
            labels.length > 0 && <Labels labels={labels} />,
        }}
      />
    </section>
  );
}

export function ObjectPage({ route }: { route: Route }): VNode {
  const answer = useAnswer("ui.object", route, true);
  const object = answer.data;
  const { log = [], outbox = [] } = object?.details ?? {};
  return (
    <>
      <Title route={route} />
      <Progress of={answer} />
      {object && (
        <>
          <Facts
            facts={{
              labels: object.labels.length > 0 && (
                <Labels labels={object.labels} />
              ),
              alarm: object.alarm ? <When at={object.alarm} /> : "none",
            }}
          />
          {outbox.length > 0 && <Outbox items={outbox} />}
          <Related route={route} />
          <div class="columns">
            <Card id="rows" title="Rows">
              <Table
                items={object.rows}
                empty="This object has no rows."
                columns={{
                  row: ([name]) => name,
                  version: ([, , version]) => version,
                  value: ([, text]) =>
                    object.rows.length > FEW
                      ? <Brief text={text} />
                      : <Json text={text} />,
                }}
              />
              <Pager route={route} next={object.next} />
            </Card>
            {log.length > 0 && (
              <Card id="log" title="End of the log">
                <Table
                  items={log}
                  columns={{
                    position: ([at]) => `#${at}`,
                    entry: ([, text]) => <Brief text={text} />,
                  }}
                />
              </Card>
            )}
          </div>
          {!object.details && (
            <p class="notice">
              The log and the outbox cannot be read while the cluster is frozen.
            </p>
          )}
        </>
      )}
    </>
  );
}

function Outbox({ items }: { items: Details["outbox"] }): VNode {
  const { features } = useSession();
  function targetOf(
    { feature, key }: Details["outbox"][number],
  ): VNode | string {
    const found = features.find(({ name }) => name === feature) ??
      features.find(({ name }) => feature.startsWith(`${name}/`));
    if (!found) return feature;
    const { kind, name } = found;
    // The key of a run is its id after a prefix.
    const id = kind === "objects"
      ? key
      : kind === "workflows"
      ? key.slice(key.indexOf("/") + 1)
      : "";
    return <a href={hrefOf(kind, name, id)}>{name}{id && ` / ${id}`}</a>;
  }
  return (
    <Card
      id="outbox"
      title="Outbox"
      note="the first items that have not arrived yet"
    >
      <Table
        items={items}
        columns={{
          to: targetOf,
          method: ({ method }) => method,
          state: ({ error }) => error ? <Failure text={error} /> : "waiting",
          "": ({ id, error }) => error && <StuckActions id={id} />,
        }}
      />
    </Card>
  );
}
