/** Fills a database by copying some objects and runs with SQL, which takes minutes less than calls do. */
import pg from "pg";
import { partitionOf } from "@devts/node/objects/internal";

/** Number of objects, and of runs, that are copied. Item `n` has the data of item `n % ORIGINALS`. */
export const ORIGINALS = 3_000;

/** Leaves out the results of calls, whose names begin with "r". In old data, they have expired. */
const COPY = `
  with copies as (
    select devts.key_id($1, original) as original, devts.key_id($1, key) as id, key, part
    from unnest($2::text[], $3::text[], $4::int[]) given (original, key, part)),
  heads as (
    insert into devts.keys select copies.id, feature, copies.part, copies.key, epoch, n, size, due
    from copies join devts.keys on keys.id = original)
  insert into devts.rows select copies.id, slot, long_name, value
  from copies join devts.rows on rows.id = original where slot < 'r'`;

/** Adds keys with a prefix and a number to a feature, until it has `count`. No server may run. */
export async function addCopies(
  url: string,
  feature: string,
  prefix: string,
  count: number,
): Promise<void> {
  const client = new pg.Client(url);
  await client.connect();
  try {
    await client.query("set enable_seqscan = off; set jit = off");
    const { rows: fences } = await client.query(
      "select from devts.fences where feature = $1",
      [feature],
    );
    for (let from = ORIGINALS; from < count; from += ORIGINALS) {
      const originals = Array.from({
        length: Math.min(ORIGINALS, count - from),
      }, (_, n) => prefix + n);
      const keys = originals.map((_, n) => prefix + (from + n));
      const partitions = keys.map((key) => partitionOf(key, fences.length));
      await client.query(COPY, [feature, originals, keys, partitions]);
    }
  } finally {
    await client.end();
  }
}
