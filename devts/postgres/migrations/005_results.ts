/** The part of schema version 5 that keeps the results of calls until their owner deletes them. */
import type { Part } from "./part.ts";

/** Runs with the schema as `search_path`. */
export const RESULTS: Part = {
  sql: `
-- As "seal", but a deleted key stays while it has results: a retry of the call that emptied it must find its own.
create function seal_keeping_results(a jsonb) returns json language plpgsql as $$
declare _feature text = a->>'feature'; _raised int[];
begin
  with raised as (
    insert into fences select distinct on (part) _feature, part, epoch, a->>'holder', 0
      from jsonb_to_recordset(a->'items') item (part int, epoch bigint) order by part, epoch desc
    on conflict (feature, part) do update set epoch = excluded.epoch, holder = excluded.holder, turn = 0
      where fences.epoch < excluded.epoch
    returning part)
  select array_agg(part) into _raised from raised;
  delete from keys where feature = _feature and part = any (_raised) and due = -1
    and (select true from rows where id = keys.id limit 1) is null;
  delete from pieces where feature = _feature and part = any (_raised);
  return json_build_array(fences_of(a), '[]'::json);
end $$;

-- Looks at the next keys of each partition. Returns those with results, and the last one if more may follow.
create function find_results(a jsonb) returns json language plpgsql as $$
declare _feature text = a->>'feature';
begin
  return json_build_array(fences_of(a), (
    select json_agg((
      select json_build_array(
        coalesce(json_agg(key) filter (where (select true from rows where id = next.id and slot >= 'r' limit 1)), '[]'),
        case when count(*) = 200 then max(key) end)
      from (
        select id, key from keys where feature = _feature and part = item.part
          and left(key, 500) >= left(after collate "C", 500) and key > after
        order by left(key, 500), key limit 200) next) order by i)
    from jsonb_to_recordset(a->'items') item (i int, part int, after text)));
end $$;
`,
  operations: {
    seal: "seal_keeping_results(a)",
    "find_results": "find_results(a)",
  },
};
