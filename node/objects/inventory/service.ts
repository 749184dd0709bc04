/** Lets the command line and monitoring reach the inventory of a server. */
import type { Scope } from "../../behaviours/scope.ts";
import { internalsOf } from "../../behaviours/scope_internals.ts";
import { unusedFeaturesOf } from "../../behaviours/unused_features.ts";
import { isString, isStrings } from "../../common/shapes.ts";
import { connectionOf } from "../../database/connection.ts";
import { CATALOGS } from "../../storage/catalog.ts";
import type { Storage } from "../../storage/types.ts";
import { Inventory } from "./inventory.ts";
import { type InventoryEvents, isStored, type Stored } from "./messages.ts";
import { UnusedMonitor } from "./monitor.ts";

/** Name of the behaviour that all features of a node share. */
const SERVICE = "devts.inventory";

const serving = new WeakSet<Inventory>();

function create(scope: Scope<InventoryEvents>): Inventory {
  return new Inventory(scope);
}

/** Returns the inventory of the node of a scope, which the first call creates. */
export function inventoryOf(scope: object): Inventory {
  return internalsOf(scope).node.shared(create, SERVICE);
}

/** Adds the storage of a node to its inventory, and that of a feature until the feature ends. */
export function offerStorages(
  scope: Pick<Scope, "defer">,
  own: Storage | undefined,
): void {
  const { node } = internalsOf(scope);
  for (const [user, storage] of [[node, node.storage], [scope, own]] as const) {
    if (
      !storage ||
      !CATALOGS.has(storage) && !connectionOf(scope, storage)?.backend.features
    ) continue;
    const inventory = inventoryOf(scope);
    inventory.storages.set(user, storage);
    if (user === scope) scope.defer(() => inventory.storages.delete(user));
    if (!serving.has(inventory)) serve(inventory);
  }
}

function serve(inventory: Inventory): void {
  serving.add(inventory);
  const { scope } = inventory;
  const internals = internalsOf(scope);
  const monitor = new UnusedMonitor(inventory);
  const isTrusted = (from: string): boolean =>
    from === scope.id || !internals.isGuest(from);
  const checked = (request: unknown, from: string, isValid = true): Stored => {
    if (!isTrusted(from)) {
      throw new Error("a guest cannot reach stored features");
    }
    if (isStored(request) && isValid) return request;
    throw new TypeError("the request is malformed");
  };
  const reader = unusedFeaturesOf(scope);
  reader.own = () => monitor.unused;
  reader.scope.on(
    "unused",
    (_, { from }) => isTrusted(from) ? monitor.unused : [],
  );
  // These take long, or follow each other until the command is done.
  for (const name of ["measure", "work", "purge"]) internals.neverAwait(name);
  scope.on("list", (_, { from }) => isTrusted(from) ? monitor.list() : []);
  scope.on(
    "measure",
    (one, { from }) => inventory.measure(checked(one, from), Infinity),
  );
  scope.on(
    "needsBackup",
    (one, { from }) => inventory.needsBackup(checked(one, from)),
  );
  scope.on("facts", (one, { from }) => inventory.facts(checked(one, from)));
  scope.on(
    "work",
    (one, { from }) =>
      inventory.workFor(
        checked(one, from, isStrings(one.addresses)),
        one.addresses,
      ),
  );
  scope.on(
    "detach",
    (one, { from }) =>
      inventory.detach(checked(one, from, isString(one.version)), one.version),
  );
  scope.on("purge", (one, { from }) => inventory.purge(checked(one, from)));
}
