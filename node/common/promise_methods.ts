/** Replaces `Promise.race`, `any`, `all` and `allSettled` while the function of a run has its turns, and at no other time. */

const NAMES = ["race", "any", "all", "allSettled"] as const;

type MethodName = typeof NAMES[number];
type Method = (this: unknown, values: Iterable<unknown>) => unknown;

/** Implements a method for the function whose turn runs. `original` calls the one that it replaces. */
export type Combine = (
  name: MethodName,
  values: Iterable<unknown>,
  original: (values: Iterable<unknown>) => unknown,
) => unknown;

let current: Combine | null = null;
/** The functions that put the replaced methods back. */
const restorers: (() => void)[] = [];

/** Sends all calls of the methods to a function, until {@linkcode restoreMethods}. Returns false if they are frozen. */
export function replaceMethods(combine: Combine): boolean {
  if (!current) NAMES.forEach(replace);
  current = combine;
  return restorers.length === NAMES.length;
}

function replace(name: MethodName): void {
  // A library may have replaced the class, or wrapped the method.
  const Class = Promise;
  const original: Method = Class[name];
  const replacement: Method = function (values) {
    if (!current || this !== Class) return original.call(this, values);
    return current(name, values, (all) => original.call(Class, all));
  };
  if (!Reflect.set(Class, name, replacement)) return;
  restorers.push(() => {
    if (Class[name] === replacement) Reflect.set(Class, name, original);
  });
}

/** Restores the methods. Call it in the task that directly follows the last turn. */
export function restoreMethods(): void {
  current = null;
  for (const restore of restorers.splice(0)) restore();
}

/** Returns false if the application has frozen a method. */
export function canReplaceMethods(): boolean {
  return NAMES.every((name) => Reflect.set(Promise, name, Promise[name]));
}
