/** Public types of `define.objects`. */
import type {
  CallOptions,
  KeyedObject,
  LogObject,
  LogObjects,
  Objects,
  ObjectsOptions,
  RemoteMethod,
  Sendable,
  SendableArguments,
} from "@devts/node/objects";
import type { Definition, StepPromise, Use } from "../types.ts";

/** The base of each class of `define.objects`. */
export type AnyObject = KeyedObject<never> & { readonly env: unknown };

/** The names of the methods that others may call. */
export type MethodOf<T> = Exclude<
  RemoteMethod<T>,
  "publish" | "direct" | "env"
>;

/** The methods of an object, as `publish`, `step.call` and `read` offer them. Editors can rename them. */
export type Methods<T, How, Names extends keyof T = MethodOf<T>> = {
  readonly [K in Names]: T[K] extends (...args: infer A) => infer R
    ? [0 extends 1 & R ? never : Extract<R, PromiseLike<unknown>>] extends
      [never] ? (...args: SendableArguments<A>) => Answer<R, How>
    : (
      this: `${K & string}() is async, so a crash could stop it halfway`,
      ...args: A
    ) => never
    : never;
};

/** What a method gives to its caller. */
export type Answer<R, How> = How extends "publish" ? void
  : How extends "step.call" ? StepPromise<Sendable<R, "result">>
  : Promise<Sendable<R, "result">>;

/** The methods of an object, as its ordinary handle offers them. */
export type PlainMethods<T, Names extends keyof T = MethodOf<T>> = {
  readonly [K in Names]: T[K] extends (...args: infer A) => infer R
    ? (...args: SendableArguments<A>) => Promise<Sendable<Awaited<R>, "result">>
    : never;
};

/** One object. It has methods only after `publish`, `step.call` or `read`. */
export interface ObjectAddress<T> {
  /** See {@linkcode PublishTarget}. */
  readonly "~publish": Use<[], Methods<T, "publish">>;
  /** See {@linkcode StepTarget}. */
  readonly "~step.call": Use<[], Methods<T, "step.call">>;
  /** What `read` returns. */
  readonly "~read": Methods<T, "read">;
}

/** The ordinary handle of objects. */
export type ObjectsHandle<T extends AnyObject> =
  & { get(key: string, options?: CallOptions): PlainMethods<T> }
  & (T extends LogObject<infer _, infer _E> ? LogObjects<T> : Objects<T>);

/** The result of `define.objects`. */
export interface ObjectsDefinition<T extends AnyObject>
  extends Definition<ObjectsHandle<T>, T["env"]> {
  /** Names one object. */
  at(key: string): ObjectAddress<T>;
}

/** The part of `define` for objects. */
export interface DefineObjects {
  /** Defines objects. Each method without `await` is a transaction. */
  objects<T extends AnyObject>(
    name: string,
    Class: new () => T,
    options?: ObjectsOptions,
  ): ObjectsDefinition<T>;
}
