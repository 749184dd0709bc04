/** Shows the backlogs that are stuck or growing, each with a chart of the last minutes. */
import type { ClusterView } from "../cluster.ts";
import type { PageElement } from "./dom.ts";
import type { PageElements, PageNode } from "./elements.ts";
import { duration } from "./time_scale.ts";
import type { Trend } from "../trends.ts";

/** Wait of the oldest item from which a backlog is shown, in ms: if it grows, and otherwise. Busy queues stay below. */
const GROWING_WAIT = 15_000;
const STUCK_WAIT = 60_000;
/** Age of the size with which the present one is compared, at most and at least, in ms. */
const COMPARED = 130_000;
const MIN_COMPARED = 10_000;
/** Time for which a growing backlog may fall without counting as shrinking, in ms. */
const DIP = 30_000;
/** Time that a bar of a chart covers, in ms. */
const BAR = 15_000;
const MAX_ROWS = 8;

/** The states of backlogs, the worst first. */
const STATES = ["growing", "stuck", "shrinking", "paused"] as const;
/** The words before the name of the feature, and the noun for its items. */
const WORDS = {
  queue: ["Queue ", "ready job"],
  outbox: ["Outbox of ", "row"],
  consumer: ["Consumer ", "message"],
  alarms: ["Objects ", "overdue alarm"],
  overdue: ["Workflow ", "overdue run"],
  blocked: ["Workflow ", "blocked run"],
} as const;

interface Finding extends Trend {
  readonly count: number;
  readonly state: typeof STATES[number];
  /** By how much it has changed, and in how many ms. */
  readonly change: number;
  readonly within: number;
}

/** Returns the earlier size with which the present one is compared; none if the backlog has stayed level. */
function baselineOf(
  past: Trend["past"],
  count: number,
): Trend["past"][number] | undefined {
  const recent = past.filter(([age]) => age <= COMPARED && age >= MIN_COMPARED);
  const earlier = recent.findLast(([age]) => age >= DIP) ?? recent[0];
  // After a burst, the peak says more than the size before it.
  if (earlier && earlier[1] > count) {
    return recent.reduce((a, b) => b[1] >= a[1] ? b : a);
  }
  const minuteAgo = recent.findLast(([age]) =>
    age >= STUCK_WAIT - MIN_COMPARED
  );
  if (minuteAgo?.[1] === count) return undefined;
  return recent.findLast(([, size]) => size <= count / 20) ?? recent[0];
}

/** Returns the function that shows the backlogs. That returns `true` if it shows any. */
export function pageTrends(
  { find, make, counted, rounded, time }: PageElements,
): (cluster: ClusterView) => boolean {
  function findingOf(trend: Trend, isPaused: boolean): Finding[] {
    const { count, wait, past } = trend;
    if (count === null) return [];
    const [within, before] = baselineOf(past, count) ?? [0, count];
    const change = count - before;
    if (wait !== null && wait < (change > 0 ? GROWING_WAIT : STUCK_WAIT)) {
      return [];
    }
    const state = isPaused
      ? "paused"
      : change > 0
      ? "growing"
      : change < 0
      ? "shrinking"
      : "stuck";
    return [{ ...trend, count, state, change, within }];
  }

  /** Returns bars from 0 to the largest size. A bar repeats the one before it if there is no sample for a short time. */
  function chartOf({ past, count }: Finding, minutes: number): PageElement {
    const points = [...past, [0, count] as const];
    const most = Math.max(...points.map(([, size]) => size));
    const length = minutes * 60_000 / BAR;
    const bars = Array.from({ length }, (_, at) => {
      const end = (length - 1 - at) * BAR;
      const point = points.findLast(([age]) =>
        age >= end && age < end + 3 * BAR
      );
      const bar = make("i", point ? "" : "unknown");
      if (!point) return bar;
      bar.style.height = `${100 * point[1] / most}%`;
      bar.title = `${rounded(point[1])}, ${time(point[0])} ago`;
      return bar;
    });
    const chart = make("span", "chart", ...bars);
    chart.setAttribute("role", "img");
    chart.setAttribute(
      "aria-label",
      `Up to ${rounded(most)} in ${minutes} minutes`,
    );
    return chart;
  }

  function rowOf(finding: Finding, minutes: number): PageElement {
    const { kind, name, consumer, count, wait, state, change, within } =
      finding;
    const [feature, noun] = WORDS[kind];
    const title: PageNode[] = [
      feature,
      ...consumer ? [make("b", "name", consumer), " of "] : [],
      make("b", "name", name),
    ];
    const sign = change > 0 ? "+" : "−";
    const notes = [
      change !== 0 &&
      `${sign}${rounded(Math.abs(change))} in ${
        duration(Math.round(within / 5_000) * 5_000)
      }`,
      wait && `oldest ${time(wait)}`,
    ];
    return make(
      "li",
      state,
      make("span", "state", state),
      make("span", "", ...title),
      make(
        "span",
        "",
        make("b", "", counted(count, noun)),
        make("small", "", notes.filter(Boolean).join(", ")),
      ),
      chartOf(finding, minutes),
    );
  }

  return ({ trends = [], queues = [], topics = [], workflows = [], nodes }) => {
    find("trends-section").hidden =
      queues.length + topics.length + workflows.length === 0 &&
      !nodes.some(({ view }) => view?.objects.length);
    const isPaused = ({ kind, name }: Trend): boolean =>
      kind === "queue" &&
      queues.some((queue) => queue.name === name && queue.stats?.paused);
    const found = trends.flatMap((trend) => findingOf(trend, isPaused(trend)))
      .sort((a, b) => STATES.indexOf(a.state) - STATES.indexOf(b.state));
    const silent = new Set(
      trends.flatMap(({ name, count }) => count === null ? name : []),
    );
    const notes = [
      found.length > MAX_ROWS && `And ${found.length - MAX_ROWS} more.`,
      silent.size > 0 &&
      `No figures from ${[...silent].slice(0, MAX_ROWS).join(", ")}${
        silent.size > MAX_ROWS ? " and others" : ""
      }.`,
    ].filter(Boolean).join(" ");
    const oldest = Math.max(0, ...found.map(({ past }) => past[0]?.[0] ?? 0));
    const minutes = Math.max(2, Math.ceil(oldest / 60_000));
    find("trends").replaceChildren(
      ...found.slice(0, MAX_ROWS).map((one) => rowOf(one, minutes)),
    );
    find("trends-span").textContent = found.length > 0
      ? `last ${minutes} minutes`
      : "";
    find("trends-note").textContent = notes ||
      (found.length === 0 ? "Nothing is stuck or growing." : "");
    find("trends-note").className = notes ? "empty" : "fine";
    return found.length > 0;
  };
}
