/** The part of schema version 3 for workflows. The alarm of a run has its state, so the index of alarms counts them. */
import type { Part } from "./part.ts";

/** Runs with the schema as `search_path`. */
export const WORKFLOWS: Part = {
  sql: `
-- For the features of a cluster whose names end with "suffix", whether or not a server with them runs: returns the
-- number of alarms in each of the "ranges", and the lowest one. It reads only these alarms.
create function count_alarms(a jsonb) returns json language plpgsql as $$
declare _prefix text = a->>'prefix'; _suffix text = a->>'suffix';
begin
  return (select coalesce(json_agg(json_build_array(substr(feature, length(_prefix) + 1), (
      select json_agg((
        select json_build_array(coalesce(sum(count), 0), coalesce(min(min), 0))
        from unnest(parts) own (part), lateral (
          select count(*), min(due) from keys where keys.feature = fenced.feature and keys.part = own.part
            and due between (span->>0)::float8 and (span->>1)::float8) counted) order by i)
      from jsonb_array_elements(a->'ranges') with ordinality given (span, i)))), '[]')
    from (
      select feature, array_agg(part) as parts from fences
      where starts_with(feature, _prefix) and right(feature, length(_suffix)) = _suffix
      group by feature order by feature limit 500) fenced);
end $$;
`,
  operations: { "count_alarms": "count_alarms(a)" },
};
