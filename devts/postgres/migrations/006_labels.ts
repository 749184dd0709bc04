/** The part of schema version 6 that indexes labels. `node/objects/labels/row.ts` has the layout of their row. */
import type { Part } from "./part.ts";

const SLOT = String.raw`E'd\uFFFFdevts/labels'`;
/** The first two columns of the entry of `_term`. */
const VALUE = "key_id(_feature, substr(_term, strpos(_term, '=') + 1))";
const NAMES = "split_part(_term, '=', 1)";
/** The entries of the sparsest term within a step, if their keys have all other terms. */
const MATCHES = `label_entries entry
      where value = _value and names = _name and (time, id) < (_time, _id) and (time, id) >= (_end_time, _end_id)
        and (_count = 1 or not exists (select from generate_series(1, _count) other where other <> _best and (
          select true from label_entries where value = _values[other] and names = _names[other] and time = entry.time and id = entry.id) is null))`;

/** Runs with the schema as `search_path`. */
export const LABELS: Part = {
  sql: `
-- Labels add no row to existing reports. This comes first, as it waits for those that run.
create or replace view objects as
  select split_part(feature, '/', 1) as cluster, substr(feature, strpos(feature, '/') + 1) as name, key,
    substr(coalesce(long_name, slot), 2) as "row", decoded(value) as value
  from keys join rows using (id) where slot like 'd%' and slot <> ${SLOT};

-- "value" is a hash of the feature and the values of a term, so any text fits into the index.
create table label_entries (value uuid, id uuid, time bigint, names text collate "C", key text not null,
  primary key (value, names, time, id))
  with (autovacuum_vacuum_scale_factor = 0.02, autovacuum_vacuum_insert_scale_factor = 0.02);

-- As a trigger, it also follows restores, deletions, and the writes of servers that know no labels.
-- The row of the key in "keys" must exist.
create function index_labels() returns trigger language plpgsql set search_path from current as $$
declare
  _old jsonb = convert_from(old.value, 'UTF8'); _new jsonb = convert_from(new.value, 'UTF8');
  _id uuid = coalesce(new.id, old.id); _was bigint = _old->'time'; _time bigint = _new->'time';
  _feature text; _key text; _term text;
begin
  select feature, key into _feature, _key from keys where id = _id;
  for i in 0..coalesce(jsonb_array_length(_old->'terms'), 0) - 1 loop
    _term = _old->'terms'->>i;
    continue when _was = _time and _new->'terms' ? _term;
    delete from label_entries where value = ${VALUE} and names = ${NAMES} and time = _was and id = _id;
  end loop;
  for i in 0..coalesce(jsonb_array_length(_new->'terms'), 0) - 1 loop
    _term = _new->'terms'->>i;
    -- A row that is stored again unchanged gets all its entries, as it may be older than the triggers.
    continue when _was = _time and _old->'terms' ? _term and old.value <> new.value;
    insert into label_entries values (${VALUE}, _id, _time, ${NAMES}, _key) on conflict do nothing;
  end loop;
  return null;
end $$;

-- The first feature with labels adds the triggers, as their conditions cost each write time. It gives way to writes.
create function use_labels() returns json language plpgsql set lock_timeout = 2000 as $$ begin
  if not exists (select from pg_trigger where tgrelid = 'rows'::regclass and tgname = 'add_labels') then
    -- This lock interrupts autovacuum. Writes do not wait behind it, as they do behind that of the next statement.
    lock table rows in share update exclusive mode;
    set local lock_timeout = 200;
    create trigger add_labels after insert or update on rows for each row when (new.slot = ${SLOT}) execute function index_labels();
    create trigger drop_labels after delete on rows for each row when (old.slot = ${SLOT}) execute function index_labels();
  end if;
  return 'null';
exception when duplicate_object then return 'null';
end $$;

-- Runs one step of a search: see "LabelQuery". Returns [number of matches without rows, matches with rows, end, hits].
-- It is stable, so that all its reads share a snapshot.
create function find_labels(a jsonb) returns json language plpgsql stable set enable_sort = off set enable_bitmapscan = off as $$
declare
  _feature text = a->>'feature'; _time bigint = a->'time'; _id uuid = a->>'id'; _size int = a->'size'; _rows int = a->'rows';
  _count int = jsonb_array_length(a->'terms'); _term text; _values uuid[]; _names text[]; _value uuid; _name text;
  _best int; _end_time bigint; _end_id uuid; _last_time bigint; _last_id uuid; _end json; _hits text[] = '{}';
begin
  for i in 0..jsonb_array_length(a->'probes') - 1 loop
    _term = a->'probes'->>i; _value = ${VALUE}; _name = ${NAMES};
    if exists (select from label_entries where value = _value and names = _name) then _hits = _hits || _term; end if;
    exit when _hits = '{}';
  end loop;
  for i in 1.._count loop
    _term = a->'terms'->>(i - 1); _value = ${VALUE}; _name = ${NAMES};
    _values[i] = _value; _names[i] = _name;
    if _count > 1 or _rows = 0 then
      select time, id into _last_time, _last_id from label_entries where value = _value and names = _name and (time, id) < (_time, _id)
        order by time desc, id desc offset _size - 1 limit 1;
    end if;
    _last_time = coalesce(_last_time, -1); _last_id = coalesce(_last_id, _id);
    if i = 1 or (_last_time, _last_id) < (_end_time, _end_id) then
      _best = i; _end_time = _last_time; _end_id = _last_id;
    end if;
  end loop;
  _value = _values[_best]; _name = _names[_best];
  if _end_time >= 0 then _end = json_build_array(_end_time, _end_id); end if;
  if _rows = 0 then
    return (select json_build_array(count(*), '[]'::json, _end, _hits) from ${MATCHES});
  end if;
  return (select json_build_array(0, coalesce(json_agg(json_build_array(time, id, key,
      (select convert_from(value, 'UTF8') from rows where id = page.id and slot = ${SLOT}))), '[]'), _end, _hits)
    from (select time, id, key from ${MATCHES}
      order by time desc, id desc limit _rows) page);
end $$;

-- Adds what a page needs beside its matches, from the same snapshot: the rows in "peek", and the version of the table.
create function find_and_peek(a jsonb) returns json language plpgsql stable as $$
declare _found json = find_labels(a); _peeked json;
begin
  if a ? 'peek' then
    _peeked = peek_keys(a || (a->'peek'), array(select entry->>2 from json_array_elements(_found->1) entry));
  end if;
  return json_build_array(_found, _peeked,
    (select version from registers where feature = a #>> '{table,name}' and key = a #>> '{table,key}'));
end $$;

-- Returns the names of the labels that have a value, with one lookup for each.
create function name_labels(a jsonb) returns json language plpgsql set enable_sort = off as $$
declare _value uuid = key_id(a->>'feature', a->>'values'); _name text = ''; _all text[] = '{}';
begin
  for i in 0..64 loop
    select names into _name from label_entries where value = _value and names > _name order by names limit 1;
    exit when not found;
    _all = _all || _name;
  end loop;
  return to_json(_all);
end $$;

-- For reports: a row for each object or run with labels. A run has the name of its workflow, and its id as the key.
create view labels as
  select split_part(feature, '/', 1) as cluster,
    regexp_replace(substr(feature, strpos(feature, '/') + 1), '/workflow$', '') as name,
    case when feature like '%/%/workflow' then substr(key, 5) else key end as key,
    to_timestamp((label_row->'time')::float8 / 1000) as time, label_row->'labels' as labels
  from keys join (
    -- "case" keeps a condition of the reader from parsing other rows.
    select id, case when slot = ${SLOT} then convert_from(value, 'UTF8')::jsonb end as label_row
    from rows where slot = ${SLOT}) labelled using (id);
`,
  operations: {
    "use_labels": "use_labels()",
    "find_labels": "find_and_peek(a)",
    "name_labels": "name_labels(a)",
  },
};
