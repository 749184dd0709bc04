/** The type of a result after the conversion of `conversion.ts`. */

/** Values that keep their type. Errors lose only their class, and a promise is refused. */
type Kept =
  | string
  | number
  | boolean
  | bigint
  | null
  | undefined
  | void
  | Omit<Date, `set${string}`>
  | ArrayBufferView
  | ArrayBuffer
  | Error
  | PromiseLike<unknown>;

type Method = (...args: never) => unknown;

/**
 * Is `true` if a type has a `toJSON`, down to the sixth level. It skips fields that can be a `Skipped`.
 *
 * @internal
 */
type HasJson<T, Skipped = never, Levels = [1, 1, 1, 1, 1, 1]> = 0 extends 1 & T
  ? never // any
  : T extends Kept | Method ? never
  : T extends { toJSON(): unknown } ? true
  : Levels extends [unknown, ...infer Rest]
    ? T extends ReadonlyMap<unknown, infer Part> | Iterable<infer Part>
      ? HasJson<Part, Skipped, Rest>
    : T extends object ? {
        [K in keyof T]-?: [Extract<T[K], Skipped>] extends [never]
          ? HasJson<T[K], Skipped, Rest>
          : never;
      }[keyof T]
    : never
  : never;

/**
 * The fields of an object, without its methods.
 *
 * @internal
 */
type Fields<T> = {
  [K in keyof T as 0 extends 1 & T[K] ? K : T[K] extends Method ? never : K]:
    Stored<T[K]>;
};

/**
 * The JSON of an object. Some libraries declare it as `object` or `any`, and then the fields say more.
 *
 * @internal
 */
type JsonOf<T, Json> = 0 extends 1 & Json ? Fields<T>
  : object extends Json ? Fields<T>
  : Stored<Json>;

/** What a step resolves to: a value with `toJSON`, such as a decimal or a model, becomes what that returns. */
export type Stored<T> = T extends unknown ? [HasJson<T>] extends [never] ? T
  : T extends readonly unknown[] ? { [I in keyof T]: Stored<T[I]> }
  : T extends { toJSON(): infer Json } ? JsonOf<T, Json>
  : T extends ReadonlyMap<infer K, infer V> ? Map<Stored<K>, Stored<V>>
  : T extends ReadonlySet<infer V> ? Set<Stored<V>>
  : Fields<T>
  : never;

/**
 * Accepts a function only if its result `T` is known to differ from its {@linkcode Stored} form. Generic code keeps its
 * `T`. So does a result whose instances are all in optional fields, or in place of an id: it is often plain data.
 *
 * @internal
 */
export type IfConverted<T> = unknown extends T ? unknown
  : [HasJson<T, undefined | string>] extends [never]
  // With `never`, the parameters of the function would lose their types.
    ? { readonly isConverted: true }
  : unknown;
