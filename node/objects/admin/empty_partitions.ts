/**
 * Calls wait while a frozen cluster is backed up. An application has thousands of partitions, most of them empty if it
 * has little data. So each server names its empty ones in one reply, and a backup or a restore skips them.
 */
import { pause } from "@devts/routing/clock";
import type { Scope } from "../../behaviours/scope.ts";
import { inParallel } from "../../common/in_parallel.ts";
import type { OwnedPartition } from "../owner/partition.ts";
import { type Freeze, isSameFreeze } from "../placement/freeze.ts";
import { nodeOf } from "../placement/table.ts";
import { storedTraitsOf } from "../built_in/traits.ts";
import type { EmptyPartition } from "./messages.ts";
import { checkFreeze, type TaskContext } from "./task_context.ts";
import { mainKeyOf } from "./tasks.ts";

/** Time after which a server looks at no further partition, in ms. The backup reads the others one by one. */
const TIME = 5_000;
/** Interval at which it checks whether its frozen epochs have begun, in ms. */
const POLL = 20;
/** Number of partitions that it lists at the same time. */
const AT_ONCE = 16;

interface HostedFeature extends Pick<TaskContext, "table"> {
  readonly scope: Pick<Scope, "clock" | "signal" | "id">;
  readonly owned: ReadonlyMap<number, OwnedPartition>;
  readonly Class: object;
}

/** Returns partitions of this server that have no keys: during a freeze, or without one at this moment. */
export async function emptyPartitions(
  { scope: { clock, signal, id }, table, owned, Class }: HostedFeature,
  freeze: Freeze | undefined,
): Promise<EmptyPartition[]> {
  const end = clock.now() + TIME;
  const hasTime = (): boolean => clock.now() < end && !signal.aborted;
  const hasBegun = ({ current } = table): boolean =>
    current !== null && isSameFreeze(current.freeze, freeze) &&
    current.partitions.every(({ owner }, n) =>
      owned.has(n) || nodeOf(owner) !== id
    );
  while (!hasBegun() && hasTime()) await pause(clock, POLL, signal);
  const traits = storedTraitsOf(Class) ?? {};
  const empty: EmptyPartition[] = [];
  await inParallel([...owned], AT_ONCE, async ([partition, own]) => {
    // A main key may have pending data, which no list shows.
    if (!hasTime() || mainKeyOf({ own, traits }) !== undefined) return;
    try {
      const heads = await own.heads("", "", true);
      checkFreeze({ own, table }, freeze);
      if (heads.length === 0) empty.push([partition, own.quorum.epoch]);
    } catch {
      // The export of this partition retries, or reports the error.
    }
  });
  return empty;
}
