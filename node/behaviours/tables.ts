import { ACCEPT_LOSS } from "../common/damaged_files.ts";
import type { Storage, StoredTable } from "../storage/types.ts";
import type { Scope } from "./scope.ts";
import { hasInternals, internalsOf } from "./scope_internals.ts";

/** Opens a table of a feature. Any table can be the first of its file, so each carries the `acceptLoss` of the node. */
export function openTable(
  scope: Pick<Scope, "cluster" | "name" | "logger">,
  storage: Storage,
  name: string = scope.name,
): Promise<StoredTable> {
  const mark = hasInternals(scope) && internalsOf(scope).node.acceptLoss &&
    { [ACCEPT_LOSS]: true };
  return storage.open({ cluster: scope.cluster, name, ...mark }, scope.logger);
}
