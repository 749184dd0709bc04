/** Finds the backlogs that are stuck or growing. */
import type { ClusterView } from "../../cluster.ts";
import type { Trend } from "../../trends.ts";

/** Wait of the oldest item from which a backlog is shown, in ms: if it grows, and otherwise. Busy queues stay below. */
const GROWING_WAIT = 15_000;
const STUCK_WAIT = 60_000;
/** Age of the size with which the present one is compared, at most and at least, in ms. */
const COMPARED = 130_000;
const MIN_COMPARED = 10_000;
/** Time for which a growing backlog may fall without counting as shrinking, in ms. */
const DIP = 30_000;

/** The states of backlogs, the worst first. */
const STATES = ["growing", "stuck", "shrinking", "paused"] as const;

export interface Finding extends Trend {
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

/** Returns the backlogs that need attention, the worst first. */
export function findingsOf(
  { trends = [], queues = [] }: ClusterView,
): Finding[] {
  const isPaused = ({ kind, name }: Trend): boolean =>
    kind === "queue" &&
    queues.some((queue) => queue.name === name && queue.stats?.paused);
  return trends.flatMap((trend) => findingOf(trend, isPaused(trend)))
    .sort((a, b) => STATES.indexOf(a.state) - STATES.indexOf(b.state));
}
