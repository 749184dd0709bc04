/** Marks the features that come from definitions. They throw for mistakes of which other features can only warn. */
import type { Logger } from "../types.ts";

/** Each feature has a logger of its own, and many of its parts get nothing else of its scope. */
const loggers = new WeakSet<Logger>();

/** Marks the feature of a scope. The features inside it stay unmarked. */
export function markDefined({ logger }: { readonly logger: Logger }): void {
  loggers.add(logger);
}

/** Returns true if a logger is that of a marked feature. */
export function isDefined(logger: Logger): boolean {
  return loggers.has(logger);
}
