/**
 * Wakes two kinds of runs ahead of their alarms, once for each partition that a process takes:
 *
 * - Blocked runs, as the new process may have the code that matches their histories.
 * - Runs that were executing on a server whose clock was ahead. Their alarms say "now" by that clock. Such an alarm is
 *   **marked** by its last digits, so that the index distinguishes it from the end of a sleep. One sleep in a thousand ends at such
 *   a time too. Its run is replayed, and sleeps on.
 */
import type { Scope } from "@devts/node";
import {
  alarmIn,
  followInTests,
  inParallel,
  outsideRequest,
  reasonOf,
  sharedTimers,
  startAfter,
} from "@devts/node/internal";
import { ObjectError } from "@devts/node/objects";
import type { AlarmLanes } from "@devts/node/objects/internal";
import { pause } from "@devts/routing/clock";
import { LANES, type Range, rangeOf } from "../rows.ts";

/** Interval at which a process visits its new partitions, in ms. */
const CHECK = 2_000;
/** Number of runs that are woken at the same time. */
const AT_ONCE = 32;

/** Marked times have this remainder, in ms. The modulus is a prime, so that round times are not marked more often. */
const MARK = 499;
const MODULUS = 997;
/** Limits of the search for marked alarms: the lead of a clock in ms, and the number of alarms of a partition. */
const MAX_LEAD = 86_400_000;
const MAX_SEARCHED = 1_000;

type Page = Awaited<ReturnType<AlarmLanes["read"]>>;

/** Selects the runs to wake among the first `limit` alarms of a range. */
interface Search {
  readonly range: Range;
  readonly limit: number;
  readonly matches: (alarm: number) => boolean;
}

/** Returns the latest marked time that is not after `now`. */
export function markedTime(now: number): number {
  return Math.floor((now - MARK) / MODULUS) * MODULUS + MARK;
}

/** Returns true if the alarm of a running run is marked. */
export function isMarked(alarm: number): boolean {
  return alarm % MODULUS === MARK;
}

function searchesAt(now: number): Search[] {
  const ahead: Range = [
    alarmIn(LANES.running, now),
    alarmIn(LANES.running, now + MAX_LEAD),
  ];
  return [
    { range: ahead, limit: MAX_SEARCHED, matches: isMarked },
    { range: rangeOf("blocked", now), limit: Infinity, matches: () => true },
  ];
}

/** Calls `wake` with the key of each such run in the partitions that this node takes, until the scope ends. */
export function wakeAfterTakeovers(
  scope: Scope,
  lanes: AlarmLanes,
  wake: (key: string) => Promise<unknown>,
): void {
  const { clock, signal, draining, logger } = scope;
  const visited = new WeakSet<object>();

  /** Reads the first page of a search at once. Returns a function that does the rest. */
  function prepare(partition: number, search: Search): () => Promise<void> {
    const [from, until] = search.range;
    const first = lanes.read(partition, startAfter(from), until);
    first.catch(() => {});
    return async () => visit(partition, search, await first);
  }

  async function visit(
    partition: number,
    { range: [, until], limit, matches }: Search,
    first: Page,
  ): Promise<void> {
    // A run that is still blocked appears again, with a later alarm.
    const seen = new Set<string>();
    let page = first;
    for (let last; (last = page.at(-1)) && !draining.aborted;) {
      await inParallel(page, AT_ONCE, async ([key, alarm]) => {
        if (seen.size === seen.add(key).size || !matches(alarm)) return;
        await wake(key).catch((error) => {
          // One run in a later format must not wake the others again and again.
          if (error instanceof ObjectError) throw error;
        });
      });
      if (seen.size >= limit) return;
      page = await lanes.read(partition, last, until);
    }
  }

  async function visitNew(): Promise<void> {
    if (draining.aborted) return;
    // Reads of the same moment share one statement, and most partitions have no such run.
    const fresh = [...lanes.owned].filter(([, owned]) => !visited.has(owned))
      .map(([partition, owned]) => {
        const visits = searchesAt(scope.wallClock()).map((search) =>
          prepare(partition, search)
        );
        return { owned, visits };
      });
    for (const { owned, visits } of fresh) {
      if (signal.aborted) return;
      await Promise.all(visits.map((rest) => rest())).then(
        () => visited.add(owned),
        (error) =>
          logger.debug(`runs wait for their alarms: ${reasonOf(error)}`),
      );
    }
  }

  let visiting = Promise.resolve();
  const catchUp = (): Promise<void> => visiting = visiting.then(visitNew);
  followInTests(scope, { catchUp });

  let isPlanned = false;
  async function visitAll(): Promise<void> {
    if (isPlanned) return;
    isPlanned = true;
    const hasNew = (): boolean =>
      lanes.owned.values().some((owned) => !visited.has(owned));
    while (hasNew() && !signal.aborted) {
      await pause(sharedTimers(clock), CHECK, signal);
      await catchUp();
    }
    isPlanned = false;
  }
  lanes.onOpened = () => void outsideRequest(visitAll);
  visitAll();
}
