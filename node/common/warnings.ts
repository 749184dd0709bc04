/** Logs a warning once, or once in a while, so that its caller needs no flag or time of its own. */
import type { Clock } from "@devts/routing";

/** Maximum number of keys of one logger. Once it is reached, warnings with further keys share one key. */
const MAX_KEYS = 1_000;

/** The part of a logger that takes warnings. */
export interface WarningLog {
  warn(line: string): void;
}

/** For each logger and key, the time until which its warning is left out, in ms. Each scope has its own logger. */
const quietUntil = new WeakMap<WarningLog, Map<string, number>>();

/** Logs a warning, unless the scope has logged one with the same key. A function saves the cost of a line that is left out. */
export function warnOnce(
  { logger }: { readonly logger: WarningLog },
  key: string,
  line: string | (() => string),
): void {
  if (!isDue(logger, key, 0, Infinity)) return;
  logger.warn(typeof line === "string" ? line : line());
}

/** Logs a warning, unless the scope has logged one with the same key within the last `interval` ms. */
export function warnEvery(
  { clock, logger }: {
    readonly clock: Pick<Clock, "now">;
    readonly logger: WarningLog;
  },
  interval: number,
  key: string,
  line: string,
): void {
  if (isDue(logger, key, clock.now(), interval)) logger.warn(line);
}

function isDue(
  logger: WarningLog,
  given: string,
  now: number,
  interval: number,
): boolean {
  const times = quietUntil.get(logger) ?? new Map<string, number>();
  const hasRoom = times.has(given) || times.size < MAX_KEYS;
  const key = hasRoom ? given : `others ${interval}`;
  if (now < (times.get(key) ?? -Infinity)) return false;
  quietUntil.set(logger, times.set(key, now + interval));
  return true;
}
