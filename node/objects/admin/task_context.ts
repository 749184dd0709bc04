/** What the tasks of an owner have in common. */
import type { Codec } from "@devts/protocol";
import type { OwnedPartition } from "../owner/partition.ts";
import { type Freeze, isSameFreeze } from "../placement/freeze.ts";
import type { SharedTable } from "../placement/shared_table.ts";
import { MovedError } from "../replication/quorum.ts";
import type { Traits } from "../built_in/traits.ts";
import type { Exports } from "./exports.ts";

/** What a task needs from its feature. */
export interface TaskContext {
  readonly own: OwnedPartition;
  readonly table: Pick<SharedTable, "current">;
  readonly codec: Codec;
  /** Empty for a class of the application. */
  readonly traits: Traits;
  readonly exports: Exports;
  /** Returns what is shown in place of a secret key; `null` if the feature has no secrets. */
  readonly nameOf: ((key: string) => string) | null;
}

/** @throws {MovedError} If the task needs a freeze that this owner has not seen yet, or that has ended. */
export function checkFreeze(
  { own, table }: Pick<TaskContext, "own" | "table">,
  freeze: Freeze | undefined,
): void {
  if (freeze === undefined) return;
  const isInForce = own.isFrozen && !own.quorum.isLost &&
    isSameFreeze(table.current?.freeze, freeze);
  if (!isInForce) throw new MovedError();
}
