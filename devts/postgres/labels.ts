/** The index of labels in the database. Each node reads it itself, so a search works while no server owns the keys. */
import {
  decodeRow,
  type LabelIndex,
  positionAt,
  TIME_DIGITS,
} from "@devts/node/objects/internal";
import type { Database } from "./database.ts";
import {
  anything,
  array,
  escaped,
  integer,
  nullable,
  type Shape,
  string,
  tuple,
} from "./results.ts";

/** Number of searches of a feature that a node runs at the same time. */
const LANES = 4;
/** Precedes all positions. */
const START = "0".repeat(44);
const MATCHES = tuple(
  integer,
  array(tuple(integer, string, escaped, nullable(string))),
  nullable(tuple(integer, string)),
  array(string),
);

/** Returns the index of a feature. A position is the time and the id of a key, both inverted. */
export function postgresLabels(
  database: Database,
  feature: string,
): LabelIndex {
  let searches = 0;
  // A lane commits a receipt. An old primary cannot do that, and would lack acknowledged changes.
  const ask = <T>(op: string, args: object, shape: Shape<T>): Promise<T> =>
    database.once({
      op,
      args: () => ({ feature, ...args }),
      shape,
      lane: `find${searches++ % LANES} ${feature}`,
    });
  return {
    position: /^[0-9a-f]{44}$/,
    open: () => ask("use_labels", {}, anything),
    namesOf: (values) => ask("name_labels", { values }, array(string)),
    async read({ after, ...query }) {
      const from = inverted(after || START);
      const time = Number.parseInt(from.slice(0, TIME_DIGITS), 16);
      const args = { ...query, time, id: from.slice(TIME_DIGITS) };
      const [count, found, bound, hits] = await ask(
        "find_labels",
        args,
        MATCHES,
      );
      const entries = found.flatMap(([time, id, key, text]) => {
        const row = decodeRow(text);
        return row ? [{ position: positionOf(time, id), key, row }] : [];
      });
      const last = found[query.rows - 1] ?? bound;
      return {
        count: count + entries.length,
        entries,
        end: last && positionOf(last[0], last[1]),
        hits,
      };
    },
  };
}

function positionOf(time: number, id: string): string {
  return positionAt(time) + inverted(id.replaceAll("-", ""));
}

/** Returns hexadecimal digits with the opposite order. */
function inverted(digits: string): string {
  return digits.replace(
    /./g,
    (digit) => (15 - Number.parseInt(digit, 16)).toString(16),
  );
}
