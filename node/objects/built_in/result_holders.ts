/**
 * A step of a workflow may run again after any time, and then repeats its calls with the same idempotency key. So a
 * result whose key has the id of a running step names that step as its **holder**. The owner asks the holder before it
 * deletes the result.
 */
import type { Scope } from "../../behaviours/scope.ts";
import { perNode } from "../../behaviours/scope_internals.ts";

/** The name of a feature, and what that needs to find the work. */
export type Holder = readonly [feature: string, ...work: string[]];

/** Resolves to true if some work may run again. */
type Ask = (work: readonly string[]) => Promise<boolean>;

/** Matches the ids of steps, and also those of jobs and runs. A key may have several, as in `${runId}/${id}`. */
const STEP_ID = /[\da-f]{8}-[\da-f]{4}-8[\da-f]{3}-8[\da-f]{3}-[\da-f]{12}/g;

/** Number of such ids that fit into a key. */
export const MAX_HOLDERS = 28;

/** The steps that run in this process, and have read their ids. */
const running = new Map<string, Holder>();
/** Returns the features of a node that answer for holders. */
const featuresOf = perNode(() => new Map<string, Ask>());

/** Lets calls with an id in their idempotency key name a holder. Returns a function that ends this. */
export function holdResults(id: string, holder: Holder): () => void {
  running.set(id, holder);
  return () => void (running.get(id) === holder && running.delete(id));
}

/** Returns the running steps whose ids are in a key. Any of them may be the one that makes the call. */
export function holdersOf(idempotencyKey: string): Holder[] {
  if (running.size === 0) return [];
  return [...new Set(idempotencyKey.match(STEP_ID))].map((id) =>
    running.get(id)
  ).filter((holder) => holder !== undefined);
}

/** Returns true if a value from another node is a holder. */
export function isHolder(value: unknown): value is Holder {
  return Array.isArray(value) && value.length > 0 && value.length < 8 &&
    value.every((part) => typeof part === "string" && part.length <= 2_048);
}

/** Answers for the holders of the feature of a scope. */
export function answerForHolders(scope: Scope<never>, ask: Ask): void {
  const all = featuresOf(scope).set(scope.name, ask);
  scope.defer(() => void all.delete(scope.name));
}

/** Resolves to true if a holder may run again; to `undefined` if the node of a scope lacks its feature. */
export function askHolder(
  scope: object,
  [feature, ...work]: Holder,
): Promise<boolean> | undefined {
  return featuresOf(scope).get(feature)?.(work);
}
