/**
 * When blocked runs try again. A bad deploy can block millions, so they back off. Other code comes with another
 * process, so each process tries those of a partition once when it takes that.
 */
import type { Scope } from "@devts/node";
import {
  followInTests,
  inParallel,
  reasonOf,
  sharedTimers,
  startAfter,
} from "@devts/node/internal";
import { ObjectError } from "@devts/node/objects";
import type { AlarmLanes } from "@devts/node/objects/internal";
import { pause } from "@devts/routing/clock";
import { rangeOf } from "../rows.ts";

/** Shortest and longest pause of a blocked run, in ms. Jitter takes up to half of it off. */
const MIN_PAUSE = 60_000;
const MAX_PAUSE = 3_600_000;
/** Interval at which a process looks for new partitions, in ms. */
const CHECK = 2_000;
/** Number of runs that are woken at the same time. */
const AT_ONCE = 32;

type Page = Awaited<ReturnType<AlarmLanes["read"]>>;

/** Returns the pause of a run that has been blocked for `time` ms. */
export function blockedPause(time: number, random: () => number): number {
  return Math.min(Math.max(MIN_PAUSE, time), MAX_PAUSE) * (1 - random() / 2);
}

/** Calls `wake` with the key of each blocked run in the partitions that this node takes, until the scope ends. */
export async function wakeBlocked(
  scope: Scope,
  lanes: AlarmLanes,
  wake: (key: string) => Promise<unknown>,
): Promise<void> {
  const { clock, signal, draining, logger } = scope;
  const [from, until] = rangeOf("blocked", 0);
  const visited = new WeakSet<object>();

  async function visit(partition: number, first: Promise<Page>): Promise<void> {
    // A run that is still blocked appears again, with a later alarm.
    const woken = new Set<string>();
    let page = await first;
    for (let last; (last = page.at(-1)) && !draining.aborted;) {
      await inParallel(page, AT_ONCE, async ([key]) => {
        if (woken.size === woken.add(key).size) return;
        await wake(key).catch((error) => {
          // One run in a later format must not wake the others again and again.
          if (error instanceof ObjectError) throw error;
        });
      });
      page = await lanes.read(partition, last, until);
    }
  }

  async function visitNew(): Promise<void> {
    if (draining.aborted) return;
    // Reads of the same moment share one statement, and most partitions have no blocked run.
    const fresh = [...lanes.owned].filter(([, owned]) => !visited.has(owned))
      .map(([partition, owned]) => {
        const first = lanes.read(partition, startAfter(from), until);
        first.catch(() => {});
        return { partition, owned, first };
      });
    for (const { partition, owned, first } of fresh) {
      if (signal.aborted) return;
      await visit(partition, first).then(
        () => visited.add(owned),
        (error) => logger.debug(`blocked runs wait: ${reasonOf(error)}`),
      );
    }
  }

  let visiting = Promise.resolve();
  const catchUp = (): Promise<void> => visiting = visiting.then(visitNew);
  followInTests(scope, { catchUp });
  while (!signal.aborted) {
    await pause(sharedTimers(clock), CHECK, signal);
    await catchUp();
  }
}
