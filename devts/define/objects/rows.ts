/** Implements `withRows`: it checks the declaration, and finds the format of each row. The store applies that. */
import {
  checkOptionNames,
  isRecord,
  isSchema,
  type OptionNames,
  propertiesOf,
} from "@devts/node/internal";
import type { RowFormat, RowFormats } from "@devts/node/objects/internal";
import { parseStored } from "../../work/stored_schema.ts";
import type { MigratedRow, RowSchemas } from "./row_types.ts";

const ROWS = Symbol("rows");
const MIGRATED: OptionNames<MigratedRow> = { schema: true, migrations: true };
/** Maximum number of looks at a clock that may stand still, as in a test. They take a few ms. */
const MAX_LOOKS = 100_000;

type Base = abstract new () => object;

/** Returns a subclass of `Base` with these rows. `Receiver` is the class on which `withRows` was called. */
export function classWithRows(
  Receiver: Base,
  Base: Base,
  rows: RowSchemas,
): Base {
  // The type of the result would lack the members of any other class.
  if (Receiver !== Base || !isRecord(rows) || isSchema(rows)) {
    throw new TypeError(
      `Cannot declare rows: write ${Base.name}.withRows({ name: schema })`,
    );
  }
  return class WithRows extends Base {
    static readonly [ROWS] = formatsOf(rows);
  };
}

/** Returns the rows of a class, if it declares them. */
export function rowsOf(Class: object): RowFormats | undefined {
  return Reflect.get(Class, ROWS);
}

function formatsOf(rows: RowSchemas): RowFormats {
  const formats = new Map(
    Object.entries(rows).map(([name, row]) => [name, formatOf(name, row)]),
  );
  const names = [...formats.keys()];
  // The longest prefix wins.
  const families = [...formats]
    .filter(([name]) => name.endsWith("*"))
    .map(([name, format]) => ({ prefix: name.slice(0, -1), format }))
    .sort((a, b) => b.prefix.length - a.prefix.length);
  const of = (name: string): RowFormat | undefined =>
    formats.get(name) ??
      families.find(({ prefix }) => name.startsWith(prefix))?.format;
  return {
    of,
    migrations: [...formats].flatMap(([name, { migrations }]) =>
      migrations.length > 0 ? [name, ...migrations] : []
    ),
    hasPrefix: (prefix) =>
      of(prefix) !== undefined || names.some((name) => name.startsWith(prefix)),
  };
}

function formatOf(name: string, row: unknown): RowFormat {
  const what = `Cannot declare the row "${name}"`;
  if (name.slice(0, -1).includes("*")) {
    throw new TypeError(`${what}: a * can stand only at the end of a name`);
  }
  const parts = isSchema(row) ? { schema: row, migrations: [] } : row;
  const { schema, migrations } = propertiesOf(parts);
  if (!isSchema(schema)) {
    throw new TypeError(
      `${what}: pass a Standard Schema, as those of Zod, Valibot and ArkType are, or { schema, migrations }`,
    );
  }
  checkOptionNames(what, parts, MIGRATED);
  if (
    !Array.isArray(migrations) ||
    migrations.some((one) => typeof one !== "function")
  ) {
    throw new TypeError(`${what}: migrations must be an array of functions`);
  }
  return {
    migrations,
    parse: (value, isStored) => parseStored(schema, value, isStored),
    spinToNextMs,
  };
}

function spinToNextMs(): void {
  const start = Date.now();
  for (let n = 0; n < MAX_LOOKS; n++) if (Date.now() !== start) return;
}
