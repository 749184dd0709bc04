/** Completes the options of a feature with the `storage`, `voters` and `acceptLoss` of its node. Its own options win. */
import type { Scope } from "../behaviours/scope.ts";
import { internalsOf } from "../behaviours/scope_internals.ts";
import { checkList, checkStorage } from "../common/options.ts";
import { connectionOf, isDatabase } from "../database/connection.ts";
import type { Storage } from "../storage/types.ts";
import type { NodeParts } from "../types.ts";
import type { Registers, RegistersFactory } from "./registers.ts";
import { databaseRegisters } from "./database_registers.ts";
import { noStorageError } from "./join_check.ts";

/** The options that say where a feature stores its data, and who decides. */
export interface Backing {
  readonly storage?: Storage;
  readonly voters?: readonly string[];
  readonly registers?: Registers | RegistersFactory;
}

type AnyScope = Pick<Scope, "id" | "members" | "name">;

/** @throws {TypeError} If a node cannot have this storage and these voters. */
export function checkNodeBacking(
  { storage, voters, acceptLoss = false }: Pick<
    NodeParts,
    "storage" | "voters" | "acceptLoss"
  >,
): void {
  const call = "Cannot create a node: ";
  checkStorage(call, storage);
  // The string "false" of an environment variable would count as true.
  if (typeof acceptLoss !== "boolean") {
    throw new TypeError(
      `${call}acceptLoss must be true or false; write \`process.env.ACCEPT_LOSS === "true"\``,
    );
  }
  if (voters === undefined) return;
  checkList("voters", voters, "a list of ids");
  if (!isDatabase(storage)) return;
  throw new TypeError(
    `${call}the database decides who owns what, so leave out \`voters\``,
  );
}

/** Returns the storage of a feature: its own, or that of its node. */
export function storageOf(
  scope: object,
  options: { readonly storage?: Storage },
): Storage | undefined {
  return options.storage ?? internalsOf(scope).node.storage;
}

/** Returns true if a feature continues without the data of lost disks, by its own option or that of its node. */
export function acceptsLoss(
  scope: object,
  options: { readonly acceptLoss?: boolean },
): boolean {
  return options.acceptLoss ?? internalsOf(scope).node.acceptLoss;
}

/**
 * Returns who decides for a feature: its own registers or voters, a database, the voters of the node, or
 * this node alone. Without a storage, `voters` is empty: the node learns them from the cluster that it joins.
 *
 * Inherited voters keep their votes where the feature's own option `voters` would. So an application can move
 * the option to `createNode`, or back, in a rolling deploy.
 *
 * @throws {TypeError} If there is no storage, and the node has started alone.
 */
export function decidersOf(
  scope: AnyScope,
  options: Backing,
): Backing & { readonly isSole?: true } {
  const { node } = internalsOf(scope);
  const storage = storageOf(scope, options);
  if (options.registers) return { registers: options.registers };
  const stored = storage && { storage };
  if (options.voters) return { voters: options.voters, ...stored };
  const database = connectionOf(scope, storage) ??
    connectionOf(scope, node.storage);
  if (database) {
    return { registers: () => databaseRegisters(database, scope.name) };
  }
  if (node.voters) return { voters: node.voters, ...stored };
  if (storage) return { voters: [scope.id], storage, isSole: true };
  if (node.start.isAlone && scope.members.size === 0) {
    throw noStorageError(scope);
  }
  return { voters: [] };
}
