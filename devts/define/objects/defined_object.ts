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
 * No member may be named `then`, or like a member of this class other than a hook. A public field must not hold a
 * function.
 *
 * @example
 * ```ts ignore
 * class Cart extends DefinedObject {
 *   add(item: string): void {
 *     this.store.append("item/", item);
 *   }
 * }
 * const carts = define.objects("carts", Cart);
 * const mails = define.jobs("mails", (text: string) => console.log(text));
 * ```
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
  /**
   * Passes work on, exactly once, if the changes of this moment commit.
   *
   * @example
   * ```ts ignore
   * this.publish(mails, "Thank you", { delay: 60_000 });
   * this.publish(carts.at("bob")).add("gift");
   * ```
   */
  declare readonly publish: Publish;
  /**
   * Returns the handle of a definition. A throw does not undo the calls of that handle.
   *
   * @example
   * ```ts ignore
   * const { waiting } = await this.direct(mails).counts();
   * ```
   */
  declare readonly direct: Direct;

  /**
   * Returns a base class whose store has only these rows, and checks them at each read and write.
   *
   * @example
   * ```ts ignore
   * import { z } from "zod";
   *
   * class Product extends DefinedObject.withRows({ price: z.int() }) {
   *   price(): number {
   *     return this.store.get("price") ?? 0;
   *   }
   * }
   * ```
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
 * A {@linkcode DefinedObject} with an object log, for a history that keeps growing.
 *
 * @example
 * ```ts ignore
 * import { DefinedLogObject } from "@devts/devts/define";
 *
 * class Chat extends DefinedLogObject<string> {
 *   say(line: string): void {
 *     this.log.append(line);
 *   }
 * }
 * const chats = define.objects("chats", Chat);
 * ```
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
  /**
   * Passes work on, exactly once, if the changes of this moment commit.
   *
   * @example
   * ```ts ignore
   * this.publish(mails, "Thank you", { delay: 60_000 });
   * this.publish(carts.at("bob")).add("gift");
   * ```
   */
  declare readonly publish: Publish;
  /**
   * Returns the handle of a definition. A throw does not undo the calls of that handle.
   *
   * @example
   * ```ts ignore
   * const { waiting } = await this.direct(mails).counts();
   * ```
   */
  declare readonly direct: Direct;

  /**
   * Returns a base class whose store has only these rows, and checks them at each read and write. It does not check
   * the entries of the object's log.
   *
   * @example
   * ```ts ignore
   * const rows = { place: z.string() };
   * class Parcel extends DefinedLogObject.withRows(rows)<string> {}
   * ```
   */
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
