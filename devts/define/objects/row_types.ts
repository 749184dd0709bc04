/** Public types of `withRows`. */
import type { InputOf, OutputOf, StandardSchema } from "@devts/node";
import type { RowRange, Store } from "@devts/node/objects";

/** The schemas of rows by their names. A name that ends with `*` declares all rows with that prefix. */
export type RowSchemas = Readonly<Record<string, StandardSchema | MigratedRow>>;

/** A row whose format has changed. */
export interface MigratedRow {
  /** The current format. */
  readonly schema: StandardSchema;
  /**
   * Functions that each convert a stored value to the next format, the oldest first. A row stores their number as its
   * version, so only ever add one at the end.
   */
  readonly migrations: readonly { migrate(old: unknown): unknown }["migrate"][];
}

/** The names of the rows that a declared name stands for. */
export type RowName<Declared> = Declared extends `${infer Prefix}*`
  ? `${Prefix}${string}`
  : Declared & string;

/** The names of the rows of families. */
export type FamilyName<Rows> = RowName<Extract<keyof Rows, `${string}*`>>;

/** The declared names that stand for a row. */
export type DeclaredAs<Rows, Name> = Name extends keyof Rows ? Name
  : { [K in keyof Rows]: Name extends RowName<K> ? K : never }[keyof Rows];

/** The schema of a declared row. */
export type RowSchema<Row> = Row extends MigratedRow ? Row["schema"] : Row;

/** The value that a row takes. */
export type RowInput<Rows, Name> = InputOf<
  RowSchema<Rows[DeclaredAs<Rows, Name>]>
>;

/** The value that a read of a row returns. */
export type RowOutput<Rows, Name> = OutputOf<
  RowSchema<Rows[DeclaredAs<Rows, Name>]>
>;

/** The values of all rows with a prefix. */
export type ListedOutput<Rows, Prefix extends string> = RowOutput<
  Rows,
  Prefix | Extract<keyof Rows, `${Prefix}${string}`>
>;

/**
 * A {@linkcode Store} with declared rows. A write throws a `TypeError` if its value does not fit the schema. A read does so
 * if the stored value does not fit after its migrations, or is newer than the class.
 *
 * @example
 * ```ts ignore
 * import { z } from "zod";
 *
 * const rows = { coupon: z.string(), "item/*": z.string() };
 * class Cart extends DefinedObject.withRows(rows) {}
 * const carts = define.objects("carts", Cart);
 * ```
 */
export interface RowStore<Rows>
  extends Pick<Required<Store>, "clear" | "transaction"> {
  /**
   * Returns the value of a row, or `undefined` if there is none.
   *
   * @example
   * ```ts ignore
   * const coupon = this.store.get("coupon") ?? "none";
   * ```
   */
  get<Name extends RowName<keyof Rows>>(
    name: Name,
  ): RowOutput<Rows, Name> | undefined;
  /** Cannot be called. It lets code that takes any `Store` take this one. */
  get(this: "pass the name of a row"): never;
  /**
   * Sets a row.
   *
   * @example
   * ```ts ignore
   * this.store.set("coupon", "SPRING");
   * ```
   */
  set<Name extends RowName<keyof Rows>>(
    name: Name,
    value: RowInput<Rows, Name>,
  ): void;
  /** Cannot be called. */
  set(this: "pass the name of a row"): never;
  /**
   * Deletes a row. Returns false if there was none.
   *
   * @example
   * ```ts ignore
   * this.store.delete("coupon");
   * ```
   */
  delete(name: RowName<keyof Rows>): boolean;
  /** Cannot be called. */
  delete(this: "pass the name of a row"): never;
  /**
   * Sets a new row after all others that were appended with this prefix, and returns its name.
   *
   * @example
   * ```ts ignore
   * const name = this.store.append("item/", "tea");
   * console.log(this.store.get(name)); // prints tea
   * ```
   */
  append<Prefix extends FamilyName<Rows>>(
    prefix: Prefix,
    value: RowInput<Rows, `${Prefix}${string}`>,
  ): `${Prefix}${string}`;
  /** Cannot be called. */
  append(this: "pass a prefix"): never;
  /**
   * Returns the values of all rows whose names begin with a prefix, in the order of the names.
   *
   * @example
   * ```ts ignore
   * for (const item of ["tea", "milk"]) this.store.append("item/", item);
   * console.log(this.store.list("item/", { last: 1 })); // prints [ 'milk' ]
   * ```
   */
  list<Prefix extends FamilyName<Rows> | "">(
    prefix: Prefix,
    range?: RowRange,
  ): ListedOutput<Rows, Prefix>[];
  /** Returns the values of all rows. */
  list(): RowOutput<Rows, keyof Rows>[];
  /**
   * Returns the names and values of all rows whose names begin with a prefix, in order.
   *
   * @example
   * ```ts ignore
   * for (const [name] of this.store.entries("item/")) this.store.delete(name);
   * ```
   */
  entries<Prefix extends FamilyName<Rows> | "">(
    prefix: Prefix,
    range?: RowRange,
  ): [name: `${Prefix}${string}`, value: ListedOutput<Rows, Prefix>][];
  /** Returns the names and values of all rows. */
  entries(): [name: RowName<keyof Rows>, value: RowOutput<Rows, keyof Rows>][];
}
