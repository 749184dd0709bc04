/** Refuses the mistakes in a defined class, which a program in JavaScript would otherwise meet in some later call. */
import { propertiesOf } from "@devts/node/internal";
import { KeyedObject, LogObject, type ObjectClass } from "@devts/node/objects";
import { DEFINED, isAsync } from "@devts/node/objects/internal";

/** A class of objects. */
export type AnyClass = ObjectClass<KeyedObject<never>>;

/** The names that devts needs in addition to those of the base class. A handle with `then` would pass for a promise. */
const RESERVED = ["env", "direct", "then"];
const HOOK = /^on[A-Z]/;

/** @throws {TypeError} If a class cannot be that of the definition `name`. */
export function checkClass(name: string, Class: AnyClass): void {
  const refuse = (why: string): never => {
    throw new TypeError(`Cannot define "${name}": ${why}`);
  };
  if (!(DEFINED in Class)) {
    const base = Class.prototype instanceof LogObject
      ? "DefinedLogObject"
      : "DefinedObject";
    refuse(`write \`class ${Class.name} extends ${base}\``);
  }
  if (Class.length > 0) {
    refuse(`the constructor of ${Class.name} gets no arguments; use this.env`);
  }
  if (isAsync(Class.prototype.onWatch)) {
    refuse(
      `onWatch of ${Class.name} must not be async: events could be missing otherwise`,
    );
  }
  // Only the base classes of devts have that property as their own.
  for (
    let Own = Class;
    !Object.hasOwn(Own, DEFINED);
    Own = Object.getPrototypeOf(Own)
  ) {
    for (const member of Object.getOwnPropertyNames(Own.prototype)) {
      if (isReserved(Class, member)) refuse(whyReserved(Own, member));
    }
  }
}

/** @throws {TypeError} If a field has a reserved name, or looks like a method. Only an instance shows its fields. */
export function checkFields(Class: AnyClass, instance: object): void {
  const what = `Cannot create a ${Class.name}`;
  for (const [name, value] of Object.entries(propertiesOf(instance))) {
    if (isReserved(Class, name)) {
      throw new TypeError(`${what}: ${whyReserved(Class, name)}`);
    }
    // A constructor may bind a method.
    if (
      typeof value !== "function" || name in Class.prototype || HOOK.test(name)
    ) continue;
    throw new TypeError(
      `${what}: its field \`${name}\` holds a function, which others cannot call; write \`${name}() { … }\` for a method, or name the field \`#${name}\``,
    );
  }
}

function isReserved(Class: AnyClass, name: string): boolean {
  if (HOOK.test(name) || name in Object.prototype) return false;
  const Base = Class.prototype instanceof LogObject ? LogObject : KeyedObject;
  return RESERVED.includes(name) || name in Base.prototype;
}

function whyReserved(Class: AnyClass, name: string): string {
  return `the name \`${name}\` is reserved; rename that member of ${Class.name}`;
}
