/**
 * For the other packages of devts. Applications must not import it: any release may change it.
 *
 * @module
 */
export {
  type OptionNames,
  optionsError,
  warnOfOptions,
  warnOfUnknown,
  warnWithLine,
} from "./behaviours/option_names.ts";
export { internalsOf } from "./behaviours/scope_internals.ts";
export { hashPair, hashText } from "./common/hash.ts";
export { outsideRequest } from "./common/async_context.ts";
export { setBounded } from "./common/bounded.ts";
export { MAX_TRACE, TRACER, type Tracer } from "./common/tracer.ts";
export { printable } from "./common/printable.ts";
export { wasPaused } from "./common/pause_detector.ts";
export { describeThrown, reasonOf } from "./errors.ts";
export { loggerOf } from "./node.ts";
export { carriesBytes } from "./wire/carried_bytes.ts";
export { quoted } from "./common/options.ts";
export { SCANNED } from "./objects/keyed_object.ts";
export { isKey, KeyStore } from "./objects/owner/key_store.ts";
export { type NameOf, newCounts } from "./objects/counters.ts";
export {
  checkObjectsOptions,
  OBJECTS_OPTIONS,
  secretObjects,
  singleObject,
} from "./objects/objects.ts";
export {
  checkNodeBacking,
  decidersOf,
  storageOf,
} from "./coordination/inheritance.ts";
export type * from "./shared/backend.ts";
export {
  connectionOf,
  isShared,
  type SharedConnection,
  sharedStorage,
} from "./shared/connection.ts";
export {
  compareVersions,
  type Version,
} from "./objects/wire/object_versions.ts";
export {
  type Answer,
  type Head,
  isOk,
  type Refusal,
  type Row,
  type SentChange,
  type Term,
} from "./objects/wire/replica.ts";
export { inParallel } from "./common/in_parallel.ts";
export { listKeys, type ObjectRows, readRows } from "./objects/admin/browse.ts";
export { AdminClient, type Feature } from "./objects/admin/client.ts";
export * from "./objects/admin/entries.ts";
export { builtIn, type RestoreRules } from "./objects/admin/traits.ts";
export {
  describeFreeze,
  type Freeze,
  isRestoring,
} from "./objects/placement/freeze.ts";
export { epochAt } from "./objects/placement/restore.ts";
export { partitionOf } from "./objects/placement/table.ts";
