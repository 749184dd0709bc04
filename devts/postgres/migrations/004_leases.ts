/** The part of schema version 4 that renews all leases of an owner at the cost of one. */
import type { Part } from "./part.ts";

/** Runs with the schema as `search_path`. */
export const LEASES: Part = {
  sql: `
-- Returns [partitions, epochs] of the fences that name a holder.
create function held(a jsonb) returns json language plpgsql as $$
declare _feature text = a->>'feature'; _holder text = a->>'holder';
begin
  return (select json_build_array(coalesce(array_agg(part), '{}'), coalesce(array_agg(epoch), '{}')) from fences
    where feature = _feature and holder = _holder);
end $$;
`,
  operations: { held: "held(a)" },
};
