/** Spreads the requests of a backup or a restore over the partitions of a cluster. */
import { inParallel } from "@devts/node/internal";
import type { Feature } from "@devts/node/objects/internal";

/** Number of requests to the cluster at the same time. */
export const AT_ONCE = 8;

/** Works on a few items at a time, and keeps their order. After a failure, it waits for those that have begun. */
export async function mapAll<T, U>(
  items: readonly T[],
  work: (item: T) => Promise<U>,
): Promise<U[]> {
  const results: U[] = [];
  const errors: unknown[] = [];
  await inParallel(
    [...items.entries()].reverse(),
    AT_ONCE,
    async ([at, item]) => {
      try {
        if (errors.length === 0) results[at] = await work(item);
      } catch (error) {
        errors.push(error);
      }
    },
  );
  if (errors.length > 0) throw errors[0];
  return results;
}

/** A feature, and the number of one of its partitions. */
export type Partition = readonly [feature: Feature, partition: number];

/** Returns all partitions of some features. */
export function partitionsOf(
  features: readonly Feature[],
): Partition[] {
  return features.flatMap((feature) =>
    Array.from({ length: feature.partitions }, (_, n) => [feature, n] as const)
  );
}
