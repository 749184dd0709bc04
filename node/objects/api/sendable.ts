/** Types by which the compiler reports functions in the data of objects. */

/** The arguments of a call, in which the compiler reports functions. */
export type SendableArguments<A extends readonly unknown[]> = {
  [I in keyof A]: Sendable<A[I], "argument">;
};

/** Objects with methods that every codec encodes. */
export type BuiltIn =
  | Date
  | { readonly [Symbol.toStringTag]: `Temporal.${string}` }
  | ReadonlyMap<unknown, unknown>
  | ReadonlySet<unknown>
  | ArrayBufferView
  | ArrayBuffer;

/**
 * Finds a function in a type of data, down to the fourth level. Classes with methods have some.
 *
 * @returns `never`, or the path of the function.
 */
export type FunctionIn<T, Path extends string = "", Levels = [1, 1, 1, 1]> =
  0 extends 1 & T ? never // any
    : T extends (...args: never) => unknown ? Path
    : T extends BuiltIn | string | number | boolean | bigint | symbol | null
      ? never
    : Levels extends [unknown, ...infer Rest]
      ? T extends readonly (infer Item)[] ? FunctionIn<Item, `${Path}[]`, Rest>
      : T extends object ? {
          [K in keyof T & string]: FunctionIn<T[K], `${Path}.${K}`, Rest>;
        }[keyof T & string]
      : never
    : never;

/**
 * The type of data, or a string for the compiler to report if the data cannot be sent.
 *
 * @typeParam What The name of the data in that string.
 */
export type Sendable<T, What extends string> = [FunctionIn<T>] extends [never]
  ? T
  : `${What}${
    FunctionIn<T>
  } is a function, which cannot be sent: use plain objects without methods`;
