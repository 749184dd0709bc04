/** Lets tools list the items that their targets do not take, and retry or discard them. */
import { titleOf } from "../outbox/addresses.ts";
import { FOR_SERVERS } from "../outbox/durable_calls.ts";
import type { StuckItem } from "../outbox/stuck_items.ts";
import type { OwnedPartition } from "../owner/partition.ts";
import type { StuckReport, UnstickRequest } from "./messages.ts";

/** Maximum number of items that a server reports, and length of each of their strings, in characters. */
const MAX_REPORTED = 100;
const MAX_TEXT = 500;

/** A feature on this node. */
interface Feature {
  readonly scope: { readonly name: string };
  readonly owned: ReadonlyMap<number, OwnedPartition>;
}

function* allOf(
  features: Iterable<Feature>,
): Generator<[Feature, OwnedPartition, StuckItem]> {
  for (const feature of features) {
    for (const own of feature.owned.values()) {
      for (const item of own.stuck.values()) yield [feature, own, item];
    }
  }
}

/** Returns the oldest stuck items of this node. */
export function listStuck(features: Iterable<Feature>): StuckReport[] {
  const cut = (text: string): string => text.slice(0, MAX_TEXT).toWellFormed();
  return [...allOf(features)].sort(([, , a], [, , b]) => a.since - b.since)
    .slice(0, MAX_REPORTED).map(([{ scope }, , item]) => ({
      id: item.id,
      source: scope.name,
      key: cut(item.key),
      target: cut(titleOf(item.address)),
      method: cut(item.method.replace(FOR_SERVERS, "")),
      error: cut(item.error),
      attempts: item.attempts,
      since: item.since,
    }));
}

/** Retries or discards the stuck items that a request names. Resolves to their ids once that is committed. */
export async function unstick(
  features: Iterable<Feature>,
  { id, isDiscarded }: UnstickRequest,
): Promise<string[]> {
  const chosen = [...allOf(features)]
    .filter(([, , item]) => id === null || item.id === id);
  const ids: string[] = [];
  for (const [, own, item] of chosen) {
    const isThere = await own.access(
      item.key,
      (object) => object.release(item.lane, isDiscarded ? item.id : undefined),
    );
    if (isThere) ids.push(item.id);
  }
  return ids;
}
