/**
 * Lets `result` know that a step calls it, while memory is short. The run of that step stays in memory meanwhile, so the
 * run that it awaits must not wait for that memory. `node/objects/owner/alarms/alarm_memory.ts` explains depths.
 */
import { inSection, isInSection } from "@devts/node/internal";

/** The mark of the sections for each depth. */
const marks = new Map<number, object>();

/** Calls the function of a step. The runs that it awaits get this depth. */
export function awaitingAt<T>(depth: number, work: () => T): T {
  if (depth === 0) return work();
  const mark = marks.getOrInsert(depth, {});
  return inSection(mark, work);
}

/** Returns the depth for a run that the running code awaits; 0 outside such a step. */
export function awaitedDepth(): number {
  return marks.entries().find(([, mark]) => isInSection(mark))?.[0] ?? 0;
}
