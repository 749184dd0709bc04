/** The base classes of `define.objects`. */
import { KeyedObject, LogObject } from "@devts/node/objects";
import { DEFINED } from "@devts/node/objects/internal";
import type { Direct, Publish } from "../types.ts";
import { MOUNTED_MEMBERS } from "./mounted_class.ts";
import type { RowSchemas, RowStore } from "./row_types.ts";
import { classWithRows } from "./rows.ts";

/**
 * The base of the classes of `define.objects`. Each method that is not `async` is a transaction: if it throws, its
 * changes are undone. Fields are only caches, as the object then gets a new instance.
 *
 * @typeParam Env The part of the `env` of `mount` that the class needs.
 * @typeParam E The events that `emit` sends to those who watch the key.
 */
export abstract class DefinedObject<Env = unknown, E = unknown>
  extends KeyedObject<E> {
  static {
    Object.defineProperty(this, DEFINED, { value: null });
    Object.defineProperties(this.prototype, MOUNTED_MEMBERS);
  }

  /** The `env` of `mount`. */
  declare readonly env: Env;
  /** Passes work on, exactly once, if the changes of this moment commit. */
  declare readonly publish: Publish;
  /** Returns the handle of a definition. A throw does not undo the calls of that handle. */
  declare readonly direct: Direct;

  /**
   * Returns a base class whose store has only these rows, and checks them at each read and write:
   * `class Product extends DefinedObject.withRows({ price: z.int(), "review/*": z.string() })`.
   *
   * @throws {TypeError} If a row has no Standard Schema, or its migrations are no functions.
   */
  static withRows<Rows extends RowSchemas>(
    rows: Rows,
  ): abstract new <Env = unknown, E = unknown>() => ObjectWithRows<
    Rows,
    Env,
    E
  >;
  static withRows(rows: RowSchemas): unknown {
    return classWithRows(this, DefinedObject, rows);
  }
}

/**
 * A {@linkcode DefinedObject} with a log, as a `LogObject` has.
 *
 * @typeParam T The entries.
 */
export abstract class DefinedLogObject<T, Env = unknown, E = unknown>
  extends LogObject<T, E> {
  static {
    Object.defineProperty(this, DEFINED, { value: null });
    Object.defineProperties(this.prototype, MOUNTED_MEMBERS);
  }

  /** The `env` of `mount`. */
  declare readonly env: Env;
  /** Passes work on, exactly once, if the changes of this moment commit. */
  declare readonly publish: Publish;
  /** Returns the handle of a definition. A throw does not undo the calls of that handle. */
  declare readonly direct: Direct;

  /** Does the same as {@linkcode DefinedObject.withRows}. The entries of the log are no rows. */
  static withRows<Rows extends RowSchemas>(
    rows: Rows,
  ): abstract new <T, Env = unknown, E = unknown>() => LogObjectWithRows<
    Rows,
    T,
    Env,
    E
  >;
  static withRows(rows: RowSchemas): unknown {
    return classWithRows(this, DefinedLogObject, rows);
  }
}

/** An object whose class declares its rows. */
export interface ObjectWithRows<Rows, Env, E> extends DefinedObject<Env, E> {
  /** The stored data of this object. */
  readonly store: RowStore<Rows>;
}

/** An object with a log whose class declares its rows. */
export interface LogObjectWithRows<Rows, T, Env, E>
  extends DefinedLogObject<T, Env, E> {
  /** The stored data of this object. */
  readonly store: RowStore<Rows>;
}
