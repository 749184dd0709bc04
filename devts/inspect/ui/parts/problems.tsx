/** @jsxImportSource preact */
/** Shows outages, problems, and the backlogs that are stuck or growing. */
import type { VNode } from "preact";
import { counted, rounded, time } from "../model/format.ts";
import type { Problem } from "../model/problems.ts";
import { hrefOf } from "../model/routes.ts";
import { duration } from "../model/time_scale.ts";
import type { Finding } from "../model/trends.ts";
import { Card } from "./layout.tsx";
import { useSession } from "./session.ts";
import { Badge, Sentence } from "./text.tsx";

/** Number of problems, and of backlogs, that are shown unfolded. */
const MAX_ROWS = 8;
/** Time that a bar of a chart covers, in ms. */
const BAR = 15_000;
/** The words before the name of a backlog's feature, and the noun for its items. */
const WORDS = {
  queue: ["Queue ", "ready job"],
  outbox: ["Outbox of ", "row"],
  consumer: ["Consumer ", "message"],
  alarms: ["Objects ", "overdue alarm"],
  overdue: ["Workflow ", "overdue run"],
  blocked: ["Workflow ", "blocked run"],
} as const;

export function Outages(): VNode | null {
  const { outages } = useSession();
  if (outages.length === 0) return null;
  return (
    <div id="outages">
      {outages.map(({ kind, isSevere, title, details, results }) => (
        <div key={kind} class={`notice is-${isSevere ? "failed" : "blocked"}`}>
          <h2>
            <Sentence parts={title} />
          </h2>
          <Sentence parts={details} />
          {results.length > 0 && (
            <details>
              <summary>{counted(results.length, "consequence")}</summary>
              <Problems problems={results} />
            </details>
          )}
        </div>
      ))}
    </div>
  );
}

export function Problems(
  { problems, id }: { problems: readonly Problem[]; id?: string },
): VNode {
  const items = problems.map(({ isSevere, parts }, at) => (
    <li key={at} class={isSevere ? "is-failed" : "is-blocked"}>
      <Sentence parts={parts} />
    </li>
  ));
  return <Folded id={id} look="problems" items={items} />;
}

export function Backlogs(
  { backlogs }: { backlogs: readonly Finding[] },
): VNode | null {
  if (backlogs.length === 0) return null;
  const oldest = Math.max(...backlogs.map(({ past }) => past[0]?.[0] ?? 0));
  const minutes = Math.max(2, Math.ceil(oldest / 60_000));
  const items = backlogs.map((one, at) => (
    <Backlog key={at} finding={one} minutes={minutes} />
  ));
  return (
    <Card title="Backlogs" note={`last ${minutes} minutes`}>
      <Folded id="trends" look="trends" items={items} />
    </Card>
  );
}

function Folded(
  { id, look, items }: { id: string | undefined; look: string; items: VNode[] },
): VNode {
  return (
    <>
      <ul id={id} class={look}>{items.slice(0, MAX_ROWS)}</ul>
      {items.length > MAX_ROWS && (
        <details>
          <summary>{items.length - MAX_ROWS} more</summary>
          <ul class={look}>{items.slice(MAX_ROWS)}</ul>
        </details>
      )}
    </>
  );
}

function Backlog(
  { finding, minutes }: { finding: Finding; minutes: number },
): VNode {
  const { kind, name, consumer, count, wait, state, change, within } = finding;
  const [words, noun] = WORDS[kind];
  const feature = useSession().features.find((one) => one.name === name) ??
    { name };
  const whose = consumer
    ? [{ name: consumer, href: hrefOf("topics", name, consumer) }, " of "]
    : [];
  const span = duration(Math.round(within / 5_000) * 5_000);
  const notes = [
    change !== 0 &&
    `${change > 0 ? "+" : "−"}${rounded(Math.abs(change))} in ${span}`,
    wait && `oldest ${time(wait)}`,
  ];
  return (
    <li class={`is-${state}`}>
      <Badge state={state} />
      <Sentence parts={[words, ...whose, feature]} />
      <span>
        <b>{counted(count, noun)}</b>{" "}
        <small>{notes.filter(Boolean).join(", ")}</small>
      </span>
      <Chart points={[...finding.past, [0, count]]} minutes={minutes} />
    </li>
  );
}

/** Draws bars from 0 to the largest size. A bar repeats the one before it if there is no sample for a short time. */
function Chart(
  { points, minutes }: { points: Finding["past"]; minutes: number },
): VNode {
  const most = Math.max(...points.map(([, size]) => size));
  const length = minutes * 60_000 / BAR;
  const bars = Array.from({ length }, (_, at) => {
    const end = (length - 1 - at) * BAR;
    const point = points.findLast(([age]) => age >= end && age < end + 3 * BAR);
    if (!point) return <i key={at} class="unknown" />;
    return (
      <i
        key={at}
        style={{ height: `${100 * point[1] / most}%` }}
        title={`${rounded(point[1])}, ${time(point[0])} ago`}
      />
    );
  });
  return (
    <span
      class="chart"
      role="img"
      aria-label={`Up to ${rounded(most)} in ${minutes} minutes`}
    >
      {bars}
    </span>
  );
}
