/**
 * One owner for each key: rooms, documents, carts, agents. {@linkcode objects} gives each key of a
 * class one object in the cluster, which all nodes call.
 *
 * @module
 */
export { carriesBytes } from "../wire/carried_bytes.ts";
export type { CallOptions } from "./calls.ts";
export type { KeySize, NameOf, ObjectCounters } from "./counters.ts";
export * from "./errors.ts";
export { isKey, type RowRange, type Store } from "./key_store.ts";
export { KeyedObject, type ObjectClass } from "./keyed_object.ts";
export {
  checkObjectsOptions,
  objects,
  OBJECTS_OPTIONS,
  secretObjects,
  singleObject,
} from "./objects.ts";
export type * from "./sendable.ts";
export type * from "./types.ts";
export type { WatchHandler } from "./watches.ts";
