/** The base of the classes whose objects have a log. */
import {
  contextOf,
  type InstanceContext,
  KeyedObject,
} from "../api/keyed_object.ts";
import { MAX_DATA } from "../built_in/reserved_rows.ts";
import { INHERITED, type Traits } from "../built_in/traits.ts";
import { ENTRY, LONG, READ } from "./layout.ts";
import type { Log } from "./types.ts";

const TRAITS: Traits = {
  hasLog: true,
  idempotent: new Set([READ]),
  cold: {
    prefixes: [ENTRY],
    derived: [],
    partialFrom: LONG,
    maxWhole: MAX_DATA,
    needs: () => [],
  },
};

/**
 * An object with a small state and a long history: an account, a chat, an agent. Its methods append to
 * {@linkcode LogObject.log}, and others read that with {@linkcode LogObjects.read}. `store.clear()` deletes the log,
 * too, and its positions begin again at 0.
 *
 * @typeParam T The entries.
 * @typeParam E The events that {@linkcode KeyedObject.emit} sends to those who watch the key.
 */
export abstract class LogObject<T, E = unknown> extends KeyedObject<E> {
  static {
    Object.defineProperty(this, INHERITED, { value: TRAITS });
    Object.defineProperty(this.prototype, READ, {
      value(this: LogObject<unknown>, from: unknown): unknown {
        return logOf(this).page(from);
      },
    });
  }

  /** The log of this object. */
  get log(): Log<T> {
    return logOf(this);
  }
}

function logOf(
  object: KeyedObject<never>,
): NonNullable<InstanceContext["log"]> {
  const { log } = contextOf(object);
  if (log) return log;
  throw new TypeError(
    `Cannot use the log of a ${object.constructor.name}: get the object by its key, with get()`,
  );
}
