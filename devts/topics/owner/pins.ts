/**
 * A backup without a snapshot reads the head first, and the segments later. A compacted topic must not delete those
 * meanwhile, as they hold the only message of some keys. So each such backup has a pin in the head, which it renews.
 * The head drops all pins before it deletes, so a backup whose pin is still there has missed nothing.
 */
import type { BackupPins } from "@devts/node/objects/internal";
import { isCompacted } from "./segment_index.ts";
import { type HeadStore, PINS } from "./rows.ts";

/** Time for which a pin holds, and the interval of its renewal, in ms. */
const HOLD = 600_000;
const RENEW = 60_000;
/** Maximum number of pins. A further one displaces the oldest. */
const MAX_PINS = 16;

/** The name of a backup, and the time of its last renewal in ms since 1970; `null` once it has ended. */
type Pin = readonly [backup: string, renewedAt: number | null];

/** The pins of topics. */
export const BACKUP_PINS: BackupPins = {
  begin(store, backup, now) {
    if (isCompacted(store)) setPin(store, [backup, now]);
  },
  renew(store, backup, now, isLast) {
    if (!isCompacted(store)) return;
    const [, renewedAt] = pinsOf(store).find(([one]) => one === backup) ?? [];
    if (renewedAt === undefined) {
      throw new RangeError(
        "compaction has deleted messages that the file lacks, as the backup has paused for over 10 minutes, or compact was turned on meanwhile. Repeat the backup",
      );
    }
    // The pin of an ended backup stays for a retry of its last task.
    if (isLast) setPin(store, [backup, null]);
    else if (Math.abs(now - (renewedAt ?? 0)) >= RENEW) {
      setPin(store, [backup, now]);
    }
  },
};

/** Returns true while a backup runs. */
export function isPinned(store: HeadStore, now: number): boolean {
  return pinsOf(store).some(([, at]) =>
    at !== null && Math.abs(now - at) < HOLD
  );
}

/** Lets the backups fail that have stalled. */
export function dropPins(store: HeadStore): void {
  store.delete(PINS);
}

function pinsOf(store: HeadStore): readonly Pin[] {
  return store.get<Pin[]>(PINS) ?? [];
}

function setPin(store: HeadStore, pin: Pin): void {
  const others = pinsOf(store).filter(([backup]) => backup !== pin[0]);
  store.set(PINS, [...others, pin].slice(-MAX_PINS));
}
