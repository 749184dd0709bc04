/** Describes the tables of the command line, and the notes in them. The dashboard's script includes this file, so it imports nothing. */

/** A cell, a number that is not yet formatted, or nothing if the value is unknown. */
type Value<Cell> = Cell | number | null | undefined;

/** The columns of a table in their order: each heading, with the function that returns the value of an item. */
export type Columns<Item, Cell> = Readonly<
  Record<string, (item: Item) => Value<Cell>>
>;

/** Returns the headings of a table, and a row for each item. */
export function tableOf<Item, Cell>(
  items: readonly Item[],
  columns: Columns<Item, Cell>,
  format: (value: Value<Cell>) => Cell,
): [heads: string[], rows: Cell[][]] {
  const rows = items.map((item) =>
    Object.values(columns).map((valueOf) => format(valueOf(item)))
  );
  return [Object.keys(columns), rows];
}

/** Returns the note that says why a feature has no figures, or an empty string if it has them. */
export function noteOf(hasServer: boolean, figures: object | null): string {
  return !hasServer ? "no server" : figures ? "" : "no answer";
}
