/** Lets a throw undo a method that is called through `this`. The owner sees only the calls from outside. */
import {
  type KeyedObject,
  type ObjectClass,
  remoteMethods,
} from "../api/keyed_object.ts";
import { isAsync } from "../outbox/durable_calls.ts";
import { KeyStore } from "./store/key_store.ts";

type AnyClass = ObjectClass<KeyedObject<never>>;

const ORIGINAL = Symbol("original");

// deno-lint-ignore ban-types -- a method of the application
type Method = Function & { readonly [ORIGINAL]?: Method };

const subclasses = new WeakMap<AnyClass, AnyClass>();

/** Returns the subclass in which each remote method is a transaction of its own, until its first `await`. */
export function undoableClass(Class: AnyClass): AnyClass {
  return subclasses.getOrInsertComputed(Class, subclassOf);
}

/** Returns the method for a call from outside. The owner undoes that itself, and a wrapper would delay its result. */
export function unwrapped(method: Method): Method {
  return method[ORIGINAL] ?? method;
}

function subclassOf(Class: AnyClass): AnyClass {
  return class extends Class {
    static {
      Object.defineProperty(this, "name", { value: Class.name });
      for (const name of remoteMethods(Class)) {
        const wrap = isAsync(Class.prototype[name]) ? undoableAsync : undoable;
        Object.defineProperty(this.prototype, name, wrap(Class, name));
      }
    }
  };
}

function undoable(Class: AnyClass, name: string): PropertyDescriptor {
  return {
    writable: true,
    value(this: KeyedObject | undefined, ...args: unknown[]): unknown {
      // A callback, as in `rows.map(this.format)`, has no `this`.
      const store = this?.store;
      const run = (): unknown =>
        Reflect.apply(Class.prototype[name], this, args);
      // An instance that was replaced has a store that changes nothing.
      return store instanceof KeyStore ? store.undo.atomic(run) : run();
    },
  };
}

function undoableAsync(Class: AnyClass, name: string): PropertyDescriptor {
  function value(this: KeyedObject | undefined, ...args: unknown[]): unknown {
    const store = this?.store;
    const run = (): unknown => Reflect.apply(Class.prototype[name], this, args);
    return store instanceof KeyStore ? store.undo.attempt(run) : run();
  }
  value[ORIGINAL] = Class.prototype[name];
  // `isAsync` must still recognize it. The keyword would delay each result by further microtasks.
  Object.setPrototypeOf(value, Object.getPrototypeOf(Class.prototype[name]));
  return { writable: true, value };
}
