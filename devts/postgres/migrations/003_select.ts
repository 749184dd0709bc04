/** The part of schema version 3 for keys that are partly loaded, such as long queues. */
import type { Part } from "./part.ts";

/** Returns the statement that reads a range of rows. Each direction needs a plan of its own. */
function rangeOf(order: "asc" | "desc"): string {
  return `
    select json_agg(json_build_array(name, encode(value, 'base64')) order by slot ${order}), count(*), sum(octet_length(value))
      into _rows, _count, _size from (
        select *, sum(octet_length(value)) over (order by slot ${order} rows unbounded preceding) - octet_length(value) as before
        from (select slot, coalesce(long_name, slot) as name, case when _is_names_only then '' else value end as value
          from rows where id = _id and slot >= _from and slot < _to and slot <> _after order by slot ${order} limit _limit) next) sized
      where before < _max;`;
}

/** Runs with the schema as `search_path`. */
export const SELECT: Part = {
  sql: `
-- Returns the first selected rows of a key, and whether they are all: by "names", or by a range.
-- A plan from the time when the table was small must not read and sort a range of millions.
create function select_rows(a jsonb) returns json language plpgsql set enable_sort = off set enable_bitmapscan = off as $$
declare
  _id uuid = key_id(a->>'feature', a->>'key'); _max bigint = a->>'maxBytes'; _limit int = a->>'limit';
  _from text = slot_of(a->>'from'); _to text = slot_of(a->>'to'); _after text = coalesce(slot_of(a->>'after'), '');
  _is_names_only boolean = a->>'isNamesOnly'; _rows json; _count int; _size bigint;
begin
  if a ? 'names' then
    select json_agg(json_build_array(name, encode(value, 'base64')) order by i), count(*) into _rows, _count from (
        select *, sum(size) over (order by i rows unbounded preceding) - size as before from (
          select i, name, value, coalesce(octet_length(value), 0) as size
          from jsonb_array_elements_text(a->'names') with ordinality given (name, i)
            left join lateral (select value from rows where id = _id and slot = slot_of(name) limit 1) stored on true) named) sized
      where before < _max;
    _limit = null;
  elsif (a->>'isReversed')::boolean then
    if a ? 'after' then _to = _after; end if;${rangeOf("desc")}
  else
    if a ? 'after' then _from = _after; end if;${rangeOf("asc")}
  end if;
  -- The fences are read last, so they show any later owner whose rows were read.
  return json_build_array(fences_of(a), json_build_array(json_build_array(coalesce(_rows, '[]'),
    case when _limit is null then _count = jsonb_array_length(a->'names') else _count < _limit and coalesce(_size, 0) < _max end)));
end $$;

-- Only a partly loaded key exceeds 1 GiB. A server of 0.4.0 would run out of memory, and so stop all its features.
create function bounded_page(a jsonb) returns json language plpgsql as $$ begin
  if (select size > 1073741824 from keys where id = key_id(a->>'feature', a->>'key')) then
    raise program_limit_exceeded using message = format(
      'the queue %s is too long for this version of devts. Upgrade this server to 0.5.0', a->>'feature');
  end if;
  return page(a);
end $$;
`,
  operations: { select: "select_rows(a)", page: "bounded_page(a)" },
};
