/** Removes the faults that a failure does not need. */
import type { Planned } from "./plan.ts";
import { type Outcome, type Stage, tryPlan } from "./trial.ts";

/** Maximum number of runs. */
const MAX_RUNS = 32;
/** Number of other occurrences of a moment that are tried for a fault. */
const AIMS = 3;

/** A failed run with few faults. */
export interface Shrunk {
  readonly least: Outcome;
  /** The run of the same seed without faults, unless that is `least`. */
  readonly healthy: Outcome | null;
}

export async function shrink(stage: Stage, found: Outcome): Promise<Shrunk> {
  const { seed, failure, fired } = found;
  if (fired.length === 0) return { least: found, healthy: null };
  const healthy = await tryPlan(stage, seed, []);
  if (healthy.failure) return { least: healthy, healthy: null };
  const tried = new Set<string>();

  async function smaller(than: Outcome): Promise<Outcome | null> {
    for (const plan of candidatesFor(than)) {
      const key = JSON.stringify(plan);
      if (tried.has(key) || tried.size >= MAX_RUNS) continue;
      tried.add(key);
      stage.show(`seed ${seed} fails, so far with ${than.fired.length} faults`);
      const outcome = await tryPlan(stage, seed, plan);
      if (outcome.failure?.where === failure?.where) return outcome;
    }
    return null;
  }

  let least = found;
  for (let next; (next = await smaller(least));) least = next;
  return { least, healthy };
}

/** Yields shorter plans, the likeliest first. */
function* candidatesFor({ fired, counts }: Outcome): Iterable<Planned[]> {
  if (fired.length < 2) return;
  for (const fault of fired) yield [fault];
  // Removing a later fault changes less of the run, so those are tried first.
  for (const fault of fired.toReversed()) {
    yield fired.filter((other) => other !== fault);
  }
  // An earlier fault may only have shifted the timing, so that a later one met the right occurrence of its moment.
  for (let aim = 0; aim < AIMS; aim++) {
    for (const fault of fired.slice(1).reverse()) {
      const count = counts.get(fault.moment ?? "")?.count ?? 1;
      yield [{ ...fault, nth: 1 + Math.floor(count * aim / AIMS) }];
    }
  }
}
