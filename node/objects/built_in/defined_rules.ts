/** What `define.objects` adds to a class: the formats of its rows, and a wrapper around its methods. */
import { withBrand } from "../../common/brand.ts";

/** Time after which a handler that waits for a deploy runs again, in ms. */
const DEPLOY_PAUSE = 10_000;

/** Names the static field with the {@linkcode DefinedRules} of a class. It is `null` in a class that is not mounted. */
export const DEFINED: unique symbol = Symbol("defined");

/** The checks that a definition adds to those of the owner. */
export interface DefinedRules {
  /** The formats of its rows, if the class declares them. */
  readonly rows?: RowFormats | undefined;
  /** Runs the synchronous part of a method or a hook, and returns its result. A throw undoes that part. */
  run(instance: object, code: () => unknown): unknown;
}

/** The declared rows of a class. */
export interface RowFormats {
  /** Returns the format of a row; `undefined` if it is not declared. */
  of(name: string): RowFormat | undefined;
  /** Returns true if the name of a declared row can begin with a prefix. */
  hasPrefix(prefix: string): boolean;
  /** The name of each row that has migrations, followed by those. */
  readonly migrations?: readonly unknown[];
}

/** The format of a row, or of a family of rows. */
export interface RowFormat {
  /** Blocks until the clock that migrations see has moved on. That need not be the clock of the node. */
  spinToNextMs?(): void;
  /** Each converts a value to the next version. So their number is the current version. */
  readonly migrations: readonly ((old: unknown) => unknown)[];
  /** Returns the output of the schema, or throws why a value does not fit. A stored value has no `undefined` properties. */
  parse(value: unknown, isStored?: boolean): unknown;
}

/** Returns the rules of a mounted class, `null` for a defined class that is not mounted, and otherwise `undefined`. */
export function definedRulesOf(Class: object): DefinedRules | null | undefined {
  return Reflect.get(Class, DEFINED);
}

/** Lets an error act as a `RetryLater`, so that a rolling deploy does not use up the attempts of a handler. Returns it. */
export function retryAfterDeploy(error: Error): Error {
  withBrand(error, "RetryLater");
  return Object.assign(error, { delay: DEPLOY_PAUSE });
}
