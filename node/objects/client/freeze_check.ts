/** Lets a feature that writes past the owners of its objects find out whether they are frozen. */
import type { SharedTable } from "../placement/shared_table.ts";

/** The tables, by the results of `objects()`. */
export const sharedTables: WeakMap<object, SharedTable> = new WeakMap();

/** Resolves to true if the result of `objects()` is frozen. It reads the table, as this node may not have been told yet. */
export async function isFrozen(objects: object): Promise<boolean> {
  const table = sharedTables.get(objects);
  await table?.read();
  return table?.current?.freeze !== undefined;
}
