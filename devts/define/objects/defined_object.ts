/** The classes of `define.objects`. */
import { isThenable, quoted } from "@devts/node/internal";
import { KeyedObject, LogObject } from "@devts/node/objects";
import {
  isAsync,
  type KeyStore,
  remoteMethods,
  whyNotAsync,
} from "@devts/node/objects/internal";
import type { Mount, Send } from "../definition.ts";
import { Translator } from "../translator.ts";
import type { Direct, Publish } from "../types.ts";

/** The method through which `read` calls another. */
export const READ = "devts read method";
const MOUNT = Symbol("mount");

export type Class = new () => KeyedObject<never>;

/** The base of the classes of `define.objects`. `Env` is what they need, and `E` what they emit. */
export abstract class DefinedObject<Env = unknown, E = unknown>
  extends KeyedObject<E> {
  /** The `env` of `mount`. */
  declare readonly env: Env;
  /** See {@linkcode Publish}. */
  declare readonly publish: Publish;
  /** See {@linkcode Direct}. */
  declare readonly direct: Direct;

  /** Is called by the node that owns the key. */
  constructor() {
    super();
    connect(this);
  }
}

/** The same with a log, whose entries are of the type `T`. */
export abstract class DefinedLogObject<T, Env = unknown, E = unknown>
  extends LogObject<T, E> {
  /** The `env` of `mount`. */
  declare readonly env: Env;
  /** See {@linkcode Publish}. */
  declare readonly publish: Publish;
  /** See {@linkcode Direct}. */
  declare readonly direct: Direct;

  /** Is called by the node that owns the key. */
  constructor() {
    super();
    connect(this);
  }
}

/** They are fields, as other nodes could call methods. */
function connect(object: KeyedObject<never>): void {
  const mount: Mount | undefined = Reflect.get(object.constructor, MOUNT);
  if (!mount) {
    throw new TypeError(
      `Cannot create a ${object.constructor.name}: pass it to define.objects(), and that to mount()`,
    );
  }
  const released = (KeyedObject.prototype.publish as Send).bind(object);
  const translator = new Translator(mount);
  Object.defineProperties(object, {
    env: { value: mount.env },
    direct: { value: mount.direct },
    publish: {
      value: (...args: unknown[]) => translator.send("publish", args, released),
    },
  });
}

/** Returns a function that throws unless a name is that of a method without `await`. */
export function methodCheckOf(Class: Class): (method: string) => void {
  const isDefined = Class?.prototype instanceof DefinedObject ||
    Class?.prototype instanceof DefinedLogObject;
  if (!isDefined) {
    throw new TypeError(
      "Cannot define objects: pass a class that extends DefinedObject or DefinedLogObject",
    );
  }
  const methods = remoteMethods(Class);
  return (method) => {
    if (!methods.has(method)) {
      throw new TypeError(`${Class.name} has no method ${quoted(method)}`);
    }
    if (isAsync(Class.prototype[method])) {
      throw new TypeError(whyNotAsync(method, Class.name));
    }
  };
}

/** Returns the class for one node. Its methods without `await` are transactions. */
export function mountedClass(Class: Class, mount: Mount): Class {
  const check = methodCheckOf(Class);
  class Mounted extends Class {
    static readonly [MOUNT] = mount;

    [READ](method: string, ...args: unknown[]): unknown {
      check(method);
      const { undo } = this.store as KeyStore;
      return undo.transaction(() => {
        const before = undo.size;
        const value: unknown = Class.prototype[method].apply(this, args);
        if (undo.size === before && !isThenable(value)) return value;
        throw new TypeError(
          `Cannot read ${method}() of ${Class.name}: it makes a change or returns a promise, which a retry would repeat; use publish() or step.call()`,
        );
      });
    }
  }
  for (const name of [...remoteMethods(Class), "onAlarm", "onIdle"]) {
    const method: Send = Class.prototype[name];
    if (isAsync(method)) continue;
    // The log tells of an alarm without a method.
    if (method === Reflect.get(KeyedObject.prototype, name)) continue;
    Object.defineProperty(Mounted.prototype, name, {
      writable: true,
      value(this: Mounted, ...args: unknown[]): unknown {
        const { undo } = this.store as KeyStore;
        return undo.transaction(() => method.apply(this, args));
      },
    });
  }
  return Object.defineProperty(Mounted, "name", { value: Class.name });
}
