/**
 * The axis of a timeline. Steps of milliseconds stand beside sleeps of days, so it folds each stretch in which
 * nothing happens for far longer than all shorter ones take. The rest is to scale.
 */

/** Shortest stretch that is folded, in ms, and its factor over the sum of all shorter ones. */
const MIN_FOLD = 10_000;
const FOLD_FACTOR = 4;
/** Width of one fold, and of all, as parts of the axis. */
const FOLD_WIDTH = 0.14;
const ALL_FOLDS = 0.6;
/** Time below which the unfolded stretches leave more of the axis to the folds, in ms. */
const BRIEF = 100;

/** The time between two events. `left` and `width` are parts of the axis, from 0 to 1. */
export interface Stretch {
  readonly from: number;
  readonly length: number;
  readonly left: number;
  readonly width: number;
  readonly isFolded: boolean;
}

export interface TimeScale {
  readonly stretches: readonly Stretch[];
  /** Returns the place of one of the events. */
  placeOf(time: number): number;
}

/** Returns the axis for the times of some events, in ms. */
export function timeScale(events: readonly number[]): TimeScale {
  const times = [...new Set(events)].sort((a, b) => a - b);
  const lengths = times.slice(1).map((time, at) => time - (times[at] ?? 0));
  let [unfolded, limit] = [0, Infinity];
  for (const length of lengths.toSorted((a, b) => a - b)) {
    if (length >= MIN_FOLD && length > FOLD_FACTOR * unfolded) {
      limit = length;
      break;
    }
    unfolded += length;
  }
  const folds = lengths.filter((length) => length >= limit).length;
  const rest = 1 - Math.min(ALL_FOLDS, folds * FOLD_WIDTH);
  const folded = folds > 0 ? 1 - rest * Math.min(1, unfolded / BRIEF) : 0;
  const places = new Map<number, number>();
  let left = 0;
  const stretches = lengths.map((length, at): Stretch => {
    const [from = 0, isFolded] = [times[at], length >= limit];
    const width = isFolded ? folded / folds : (1 - folded) * length / unfolded;
    const stretch = { from, length, left, width, isFolded };
    places.set(from + length, left += width);
    return stretch;
  });
  return { stretches, placeOf: (time) => places.get(time) ?? 0 };
}

/** Returns a time in ms with one or two units. */
export function duration(ms: number): string {
  if (ms < 1_000) return `${Math.max(0, Math.round(ms))} ms`;
  if (ms < 59_950) return `${Number((ms / 1_000).toFixed(1))} s`;
  const [large, small, unit, ratio] = ms < 3_599_500
    ? ["min", "s", 1_000, 60]
    : ms < 86_370_000
    ? ["h", "min", 60_000, 60]
    : ["d", "h", 3_600_000, 24];
  const count = Math.round(ms / unit);
  const rest = count % ratio > 0 ? ` ${count % ratio} ${small}` : "";
  return `${Math.floor(count / ratio)} ${large}${rest}`;
}
