/**
 * Keeps an `onAlarm` that crashes its process from taking down each server in turn. It is never given up, as nothing
 * could bring it back. Instead, it pauses for longer after each crash, and for a random time, which separates it from
 * the alarms that only ran beside it.
 *
 * A crash is counted in advance: a row is committed before `onAlarm` starts, and deleted when it ends. That takes a
 * commit, so only the first alarm after a change of owner pays it.
 */
import { RESERVED } from "../../built_in/reserved_rows.ts";
import type { KeyStore } from "../store/key_store.ts";

const LOSSES = `${RESERVED}losses`;
/** Longest pause after the first loss that was counted, its factor for each further one, and its limit, in ms. */
const FIRST_PAUSE = 2_000;
const GROWTH = 4;
const MAX_PAUSE = 3_600_000;
/** Longest time until a paused alarm is looked at again, in ms. The outbox of its object retries only then. */
const CHECK = 30_000;

export interface Losses {
  /** Number of servers in a row on which the work has started, and not ended. */
  readonly count: number;
  /** The alarm that pauses, and the end of that pause, in ms since 1970. Another alarm fires at its time. */
  readonly pause?: readonly [at: number, until: number];
}

/** The dependencies of {@linkcode countAlarm}. */
export interface LossContext {
  readonly wallClock: () => number;
  readonly random: () => number;
  /** Is called when the work begins a pause of some ms. */
  paused(losses: number, time: number): void;
}

/**
 * Counts this server as lost with the alarm at a time, until {@linkcode clearLosses}. If the alarm pauses instead,
 * returns the time at which to call this again, in ms since 1970.
 */
export function countAlarm(
  store: KeyStore,
  at: number,
  context: LossContext,
): number | null {
  const save = (losses: Losses): void => store.set(LOSSES, losses);
  return countLoss(store.get<Losses>(LOSSES), save, at, context);
}

/** Does the same as {@linkcode countAlarm} for any work, whose caller stores the losses. */
export function countLoss(
  losses: Losses | undefined,
  save: (losses: Losses) => void,
  at: number,
  { wallClock, random, paused }: LossContext,
): number | null {
  const { count = 0, pause } = losses ?? {};
  const now = wallClock();
  const longest = Math.min(MAX_PAUSE, FIRST_PAUSE * GROWTH ** (count - 1));
  if (count > 0 && !pause) {
    const time = Math.ceil(longest * (1 + random()) / 2);
    save({ count, pause: [at, now + time] });
    paused(count, time);
    return now + Math.min(time, CHECK);
  }
  // A clock that was ahead may have planned a later end.
  const left = pause?.[0] === at ? pause[1] - now : 0;
  if (left > 0 && left <= longest) return now + Math.min(left, CHECK);
  save({ count: count + 1 });
  return null;
}

/** Returns true if a key has lost servers with its alarm, or this one is counted. */
export function hasLosses(store: KeyStore): boolean {
  return store.has(LOSSES);
}

/** Notes that the alarm has not crashed this server. */
export function clearLosses(store: KeyStore): void {
  if (hasLosses(store)) store.delete(LOSSES);
}
