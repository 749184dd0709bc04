/** The part of schema version 5 that keeps the results of calls until their owner deletes them. */
import type { Part } from "./part.ts";

/** The last key of a full page. */
const END = "case when count(*) = 200 then max(key) end";

/** Returns the query for the page of a table that `_item` asks for. */
function nextOf(table: string): string {
  return `
        select id, feature, part, key from ${table} where feature = _feature and part = _item.part
          and left(key, 500) >= left(_item.after, 500) and key > _item.after order by left(key, 500), key limit 200`;
}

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

-- The keys that have results, so that a new owner need not read all keys. It is complete for a partition that
-- "is_listed". In others, it lacks the results that were stored before this table existed.
create table result_keys (id uuid primary key, feature text not null, part int not null, key text collate "C" not null);
create index on result_keys (feature, part, left(key, 500));
alter table fences add is_listed boolean not null default false;

create function list_result() returns trigger language plpgsql set search_path from current as $$ begin
  insert into result_keys select id, feature, part, key from keys where id = new.id on conflict do nothing;
  return null;
end $$;
create function unlist_result() returns trigger language plpgsql set search_path from current as $$
declare _id uuid;
begin
  -- Once for each key, not for each row: the search passes all rows that the statement has deleted.
  for _id in select distinct id from deleted_rows where slot >= 'r' loop
    delete from result_keys where id = _id and (select true from rows where id = _id and slot >= 'r' limit 1) is null;
  end loop;
  return null;
end $$;
create trigger list_result after insert on rows for each row when (new.slot >= 'r') execute function list_result();
create trigger unlist_result after delete on rows referencing old table as deleted_rows for each statement execute function unlist_result();

-- Returns the next keys with results of each partition, and the key after which more may follow.
-- The first pass through a partition reads all its keys, and completes "result_keys".
create function find_results(a jsonb) returns json language plpgsql as $$
declare _feature text = a->>'feature'; _item record; _keys text[]; _end text; _pages json[];
begin
  -- As in "write", whose triggers change the same rows.
  perform from fences where feature = _feature and not is_listed
    and part = any (array(select part from jsonb_to_recordset(a->'items') item (part int)))
    order by part for no key update;
  for _item in select * from jsonb_to_recordset(a->'items') item (i int, part int, after text collate "C") order by i loop
    if (select is_listed from fences where feature = _feature and part = _item.part) then
      select array_agg(key), ${END} into _keys, _end from (${
        nextOf("result_keys")
      }) next;
    else
      with next as (${nextOf("keys")}),
      found as (select * from next where (select true from rows where id = next.id and slot >= 'r' limit 1)),
      listed as (insert into result_keys select * from found on conflict do nothing)
      select array(select key from found), ${END} into _keys, _end from next;
      update fences set is_listed = true where feature = _feature and part = _item.part and _end is null;
    end if;
    _pages = array_append(_pages, json_build_array(coalesce(_keys, '{}'), _end));
  end loop;
  return json_build_array(fences_of(a), _pages);
end $$;
`,
  operations: { "find_results": "find_results(a)" },
};
