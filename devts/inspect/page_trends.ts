/** Shows the backlogs that are stuck or growing, each with a chart of the last minutes. */
import type { ClusterView } from "./cluster.ts";
import type { PageElement } from "./dom.ts";
import type { PageElements, PageNode } from "./page_elements.ts";
import type { Trend } from "./trends.ts";

/** Wait of the oldest item from which a backlog is shown, in ms: if it grows, and otherwise. Busy queues stay below. */
const GROWING_WAIT = 15_000;
const STUCK_WAIT = 60_000;
/** Age of the size with which the present one is compared, at most and at least, in ms. */
const COMPARED = 130_000;
const MIN_COMPARED = 10_000;
/** Time that a chart covers, in ms, and its number of bars. */
const SPAN = 600_000;
const BARS = 40;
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

/** Returns the function that shows the backlogs. */
export function pageTrends(
  { find, make, counted, rounded, time }: PageElements,
): (cluster: ClusterView) => void {
  function findingOf(trend: Trend, isPaused: boolean): Finding[] {
    const { count, wait, past } = trend;
    if (count === null) return [];
    const recent = past.filter(([age]) =>
      age <= COMPARED && age >= MIN_COMPARED
    );
    // A backlog that a burst has left is compared with its peak, not with the time before the burst.
    const peak = recent.findLast(([, size]) =>
      size > count && recent.every(([, other]) => other <= size)
    );
    const isLevel = recent.some(([age, size]) =>
      age >= STUCK_WAIT - MIN_COMPARED && size === count
    );
    const isFalling = (recent.at(-1)?.[1] ?? 0) > count;
    const start = recent.findLast(([, size]) => size === 0) ?? recent[0];
    const [within = 0, before = count] =
      (isFalling ? peak : isLevel ? undefined : start) ?? [];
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
  function chartOf({ past, count }: Finding): PageElement {
    const points = [...past, [0, count] as const];
    const most = Math.max(...points.map(([, size]) => size));
    const step = SPAN / BARS;
    const bars = Array.from({ length: BARS }, (_, at) => {
      const end = (BARS - 1 - at) * step;
      const point = points.findLast(([age]) =>
        age >= end && age < end + 3 * step
      );
      const bar = make("i", point ? "" : "unknown");
      if (!point) return bar;
      bar.style.height = `${100 * point[1] / most}%`;
      bar.title = `${rounded(point[1])}, ${time(point[0])} ago`;
      return bar;
    });
    const chart = make("span", "chart", ...bars);
    chart.setAttribute("role", "img");
    chart.setAttribute("aria-label", `Up to ${rounded(most)} in 10 minutes`);
    return chart;
  }

  function rowOf(finding: Finding): PageElement {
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
      change !== 0 && `${sign}${rounded(Math.abs(change))} in ${time(within)}`,
      wait && `the oldest has waited ${time(wait)}`,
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
      chartOf(finding),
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
    find("trends").replaceChildren(...found.slice(0, MAX_ROWS).map(rowOf));
    find("trends-span").hidden = found.length === 0;
    find("trends-note").textContent = notes ||
      (found.length === 0 ? "Nothing is stuck or growing." : "");
    find("trends-note").className = notes ? "empty" : "fine";
  };
}
