/** The part of schema version 6 that spares an owner its background reads of partitions without keys. */
import type { Part } from "./part.ts";

/** Runs with the schema as `search_path`. */
export const EMPTY_PARTITIONS: Part = {
  sql: `
-- As "held", but only for partitions without keys. With "not exists", the planner could read all keys of the feature.
create function held_empty(a jsonb) returns json language plpgsql set enable_bitmapscan = off as $$
declare _feature text = a->>'feature'; _holder text = a->>'holder';
begin
  return (select json_build_array(coalesce(array_agg(part), '{}'), coalesce(array_agg(epoch), '{}')) from fences
    where feature = _feature and holder = _holder
      and (select true from keys where feature = _feature and part = fences.part limit 1) is null);
end $$;
`,
  operations: { "held_empty": "held_empty(a)" },
};
