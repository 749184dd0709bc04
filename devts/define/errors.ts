/** `define.errors`: error classes that `instanceof` recognizes after a call, a job or a step. */
import {
  declareErrorClass,
  isKnownName,
  propertiesOf,
  quoted,
} from "@devts/node/internal";
import { definitionOf } from "./definition.ts";
import type { Definition } from "./types.ts";

/**
 * The names of the fields of an error that its copy would lack.
 *
 * @internal
 */
type LostFields<E> = {
  [K in Exclude<keyof E & string, keyof Error | "cause">]: E[K] extends
    string | number | boolean | undefined | ((...args: never[]) => unknown)
    ? never
    : K;
}[Exclude<keyof E & string, keyof Error | "cause">];

/**
 * Accepts classes whose errors arrive whole. For any other, the compiler shows the string.
 *
 * @internal
 */
type Declarable<Classes> = {
  readonly [K in keyof Classes]: Classes[K] extends
    { readonly prototype: infer E extends Error }
    ? [LostFields<E>] extends [never] ? Classes[K]
    : `the field ${LostFields<
      E
    >} would be lost: an error keeps only strings, numbers and booleans`
    : "a class that extends Error";
};

/** The part of `define` for errors. */
export interface DefineErrors {
  /**
   * Declares error classes, as in `define.errors({ SoldOut })`. When this definition is mounted, their errors arrive
   * as these classes from defined objects, jobs, steps and runs. The keys are stored with errors, so keep them.
   *
   * @example
   * ```ts ignore
   * class SoldOut extends Error {}
   * const errors = define.errors({ SoldOut });
   * ```
   */
  errors<Classes extends Declarable<Classes>>(
    classes: Classes,
  ): Definition<Classes, unknown>;
}

export const defineErrors: DefineErrors["errors"] = (classes) => {
  const entries = Array.isArray(classes) || typeof classes !== "object"
    ? []
    : Object.entries(propertiesOf(classes));
  if (entries.length === 0) {
    throw new TypeError(
      "Cannot define errors: pass an object with classes, as in define.errors({ SoldOut })",
    );
  }
  const errors = new Map(
    entries.map(([name, Class]) => [name, prototypeOf(name, Class)]),
  );
  errors.forEach((prototype, name) => declareErrorClass(name, prototype));
  return definitionOf({ name: "errors", errors, use: () => classes });
};

function prototypeOf(name: string, Class: unknown): Error {
  const what = `Cannot define the error ${quoted(name)}: `;
  const { prototype } = propertiesOf(Class);
  if (!(prototype instanceof Error)) {
    throw new TypeError(`${what}pass a class that extends Error`);
  }
  if (name === "" || isKnownName(name)) {
    throw new TypeError(
      `${what}the runtime or devts uses that name; choose another key, as in { My${name}: ${name} }`,
    );
  }
  return prototype;
}
