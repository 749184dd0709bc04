/**
 * Refuses statements on the pool inside the function of `once`. A write would commit without the receipt, and a read
 * can wait forever for a connection, if all of them are in such transactions. No library has a hook for that, so this
 * wraps the method through which each gets a connection. If a version lacks it, nothing is refused.
 */
import {
  inSection,
  isInSection,
  originOfSection,
  type Properties,
  propertiesOf,
} from "@devts/node/internal";
import { Gate } from "../libraries/gate.ts";
import type { PoolMethod } from "../libraries/library.ts";

/** The objects with a wrapped method. */
const guarded = new WeakSet<object>();
/** Marks the section in which a library runs a transaction of `once`. */
const TRANSACTING = {};

/** Runs work as a section, in which the library's uses of the pool pass `beforeUse`. */
export function withBeforeUse<T>(
  method: PoolMethod | undefined,
  work: () => Promise<T>,
): Promise<T> {
  return method?.beforeUse && guard(method)
    ? inSection(TRANSACTING, work)
    : work();
}

/** Runs work as a section, during which its own statements on the pool throw. Those of other code do not. */
export function withoutPool<T>(
  method: PoolMethod | undefined,
  origin: object,
  work: () => Promise<T>,
): Promise<T> {
  const owner = method && guard(method);
  return inSection(owner ? method.pool ?? owner : origin, work, origin);
}

/** Wraps a method, and returns its object; `null` if that lacks the method. */
function guard(
  { owner, name, poolOf = (self) => self, check, beforeUse }: PoolMethod,
): object | null {
  const own = propertiesOf(owner);
  const method = own[name];
  if (typeof method !== "function") return null;
  if (guarded.has(own)) return own;
  guarded.add(own);
  Reflect.defineProperty(own, name, {
    configurable: true,
    writable: true,
    value(this: Properties, ...args: unknown[]): unknown {
      const pool = poolOf(this, args[0]);
      if (pool && isInSection(pool)) {
        throw new TypeError(
          "Cannot use the pool inside once(): the statement would run outside of its transaction, and again in each attempt. Use the transaction that the function gets, or move the statement before once()",
        );
      }
      if (check && isInSection(own)) {
        const gate = originOfSection();
        if (gate instanceof Gate) check(args[0], gate);
      }
      if (pool && beforeUse && isInSection(TRANSACTING)) beforeUse(this);
      return method.apply(this, args);
    },
  });
  return own;
}
