/** Lets a throw undo a method that is called through `this`. The owner sees only the calls from outside. */
import {
  type KeyedObject,
  type ObjectClass,
  remoteMethods,
} from "../api/keyed_object.ts";
import { isAsync } from "../outbox/durable_calls.ts";
import { KeyStore } from "./store/key_store.ts";

type AnyClass = ObjectClass<KeyedObject<never>>;

const subclasses = new WeakMap<AnyClass, AnyClass>();

/** Returns the subclass in which each remote method that is not `async` is a transaction of its own. */
export function undoableClass(Class: AnyClass): AnyClass {
  return subclasses.getOrInsertComputed(Class, subclassOf);
}

function subclassOf(Class: AnyClass): AnyClass {
  return class extends Class {
    static {
      Object.defineProperty(this, "name", { value: Class.name });
      for (const name of remoteMethods(Class)) {
        if (isAsync(Class.prototype[name])) continue;
        Object.defineProperty(this.prototype, name, undoable(Class, name));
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
