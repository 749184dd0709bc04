/** Decides where a replicated state is kept. */
import type { Scope } from "../behaviours/scope.ts";
import { hasInternals, internalsOf } from "../behaviours/scope_internals.ts";
import { checkStorage } from "../common/options.ts";
import { isDatabase } from "../database/connection.ts";
import type { Storage } from "../storage/types.ts";
import { VOLATILE } from "../storage/volatile.ts";
import type { StateOptions } from "./types.ts";
import type { StateKind } from "./wire/state_messages.ts";

/**
 * Returns the storage of a state: its own, or that of its node. `undefined` stands for memory.
 *
 * @throws {TypeError} If the state would be lost although the application can expect it to last.
 */
export function storageOf(
  scope: Scope,
  { storage }: StateOptions,
  kind: StateKind,
): Storage | undefined {
  const attempt = `Cannot use "${scope.name}": `;
  checkStorage(attempt, storage);
  if (storage || kind === "presence" || !hasInternals(scope)) return storage;
  const ofNode = internalsOf(scope).node.storage;
  const why = isDatabase(ofNode)
    ? "replicated state cannot be kept in the database of its node"
    : !ofNode && kind === "boundedCounters"
    ? "without a storage, a node that restarts can take the same amount again"
    : null;
  if (why === null) return ofNode && !VOLATILE.has(ofNode) ? ofNode : undefined;
  throw new TypeError(
    `${attempt}${why}. Pass \`storage: sqlite(path)\` to ${kind}(), or \`storage: memoryStorage()\` if it may be lost`,
  );
}
