/** Errors that `instanceof` recognizes in every copy of devts. Bundlers such as Next.js make several copies. */

/** Lets `instanceof` accept the errors of the class with this name in another copy of its module. */
export function brand(
  Class: { readonly prototype: Error },
  name: string,
): void {
  const mark = markOf(name);
  withBrand(Class.prototype, name);
  Object.defineProperty(Class, Symbol.hasInstance, {
    // A class of another package may be branded by several copies of this one.
    configurable: true,
    value(this: unknown, value: unknown): boolean {
      // A subclass inherits this method, and must not accept the errors of its base class.
      return this === Class
        ? typeof value === "object" && value !== null && mark in value
        : Function.prototype[Symbol.hasInstance].call(this, value);
    },
  });
}

/** Returns true if an error is one of the class with this name. */
export function hasBrand(error: Error, name: string): boolean {
  return markOf(name) in error;
}

/** Lets `instanceof` accept an error as one of the class with this name. */
export function withBrand(error: Error, name: string): void {
  Object.defineProperty(error, markOf(name), { value: true });
}

function markOf(name: string): symbol {
  return Symbol.for(`devts.${name}`);
}
