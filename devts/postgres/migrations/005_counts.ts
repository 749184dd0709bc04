/** The part of schema version 5 that counts the rows of a feature in the outbox while they move. */
import type { Part } from "./part.ts";

/** Runs with the schema as `search_path`. */
export const COUNTS: Part = {
  sql: `
-- Returns the number of waiting rows, and the first one from a number on. One statement reads both from one snapshot.
create function count_waiting(a jsonb) returns json language plpgsql as $$
declare _cluster text = a->>'cluster'; _queue text = a->>'queue'; _from bigint = a->>'from';
begin
  return (select json_build_array(count(*), min(n) filter (where n >= _from))
    from outbox where cluster = _cluster and queue = _queue and error is null);
end $$;
`,
  operations: { "count_waiting": "count_waiting(a)" },
};
