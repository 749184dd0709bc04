/** Deprecated exports of objects, as aliases like those in `node/deprecated.ts`. */
import type { Codec } from "@devts/protocol";
import type { Behaviour } from "../behaviours/scope.ts";
import * as bytes from "../wire/carried_bytes.ts";
import type { KeyedObject, ObjectClass } from "./api/keyed_object.ts";
import * as checks from "./api/options.ts";
import type { Objects, ObjectsOptions } from "./api/types.ts";
import * as objects from "./objects.ts";
import * as store from "./owner/store/key_store.ts";

/** @deprecated Internal to devts; applications do not need it. */
export const carriesBytes: (codec: Codec) => boolean = bytes.carriesBytes;
/** @deprecated Internal to devts; applications do not need it. */
export type NameOf = (key: string) => string;
/** @deprecated Internal to devts; applications do not need it. */
export const isKey: (key: unknown) => key is string = store.isKey;
/** @deprecated Internal to devts; applications do not need it. */
export const checkObjectsOptions: (
  options: ObjectsOptions,
  what?: string,
) => void = checks.checkObjectsOptions;
/** @deprecated Internal to devts; applications do not need it. */
export const OBJECTS_OPTIONS: Readonly<Record<keyof ObjectsOptions, unknown>> =
  checks.OBJECTS_OPTIONS;
/** @deprecated Internal to devts; applications do not need it. */
export const secretObjects: <T extends KeyedObject<never>>(
  Class: ObjectClass<T>,
  options: ObjectsOptions,
  nameOf: NameOf,
) => Behaviour<Objects<T>> = objects.secretObjects;
/** @deprecated Internal to devts; applications do not need it. */
export const singleObject: <T extends KeyedObject<never>>(
  Class: ObjectClass<T>,
  options: ObjectsOptions,
  name?: string,
) => Behaviour<Objects<T>> = objects.singleObject;
