/**
 * The part of schema version 6 for jobs that share a row: see `devts/jobs/owner/packs/README.md`. The view `jobs`,
 * backups and servers of 0.6.0 get a row for each job.
 */
import { IN_OUTBOX, QUEUES, storedJobs } from "./003_jobs.ts";
import type { Part } from "./part.ts";

const IS_PACK = "slot >= 'dpacked/' and slot < 'dpacked0'";

/** Number of packs in a page of a backup, and in a step of a rollback. */
const PAGE = 12;
const STEP = 100;

/** Returns the expression for the 16 bits at an index of `offsets`. */
function offsetAt(index: string): string {
  return `(get_byte(offsets, 2 * ${index}) * 256 + get_byte(offsets, 2 * ${index} + 1))`;
}

/**
 * Returns the query of the jobs in the row `pack`, whose runs `runs` decodes. The view cannot call a function for this,
 * as its readers would need a grant.
 */
function jobsIn(runs: string): string {
  return `
    select 'djob/' || substr(pack.slot, 9) || convert_from(substr(halves, 18 * i + 1, 18), 'UTF8') as job_slot, template, shared,
      is_done, first_number + i as number, substr(payloads, ${
        offsetAt("i")
      } + 1, ${offsetAt("(i + 1)")} - ${offsetAt("i")}) as payload
    from (
        select decode(run->>0, 'base64') as template, decoded(decode(run->>0, 'base64')) as shared, (run->1)::boolean as is_done,
          (run->2)::bigint as first_number, convert_to(run->>3, 'UTF8') as halves, decode(run->>4, 'base64') as offsets,
          decode(run->>5, 'base64') as payloads
        from jsonb_array_elements(${runs}) run offset 0) runs,
      generate_series(0, length(halves) / 18 - 1) i`;
}

/** Returns the query of the stored jobs that meet a condition, also of those in the packs that meet `packs`. */
function allJobs(condition: string, workers: string, packs: string): string {
  // The key is checked first, as an object of the application may have rows with such names.
  const packed = `lateral (
    select job_slot as slot, null::text as long_name,
      shared || jsonb_build_object(case when is_done then 'result' else 'data' end, encode(payload, 'base64')) as job
    from rows pack, lateral (${jobsIn("decoded(pack.value || '')")}) one
    where pack.id = keys.id and feature like '%/%/jobs' and ${packs} offset 0) stored on true`;
  return `${storedJobs(condition, workers)}
  union all${storedJobs(condition, workers, packed)}
  union all${IN_OUTBOX}`;
}

const VIEWS = `
create or replace view jobs as${
  allJobs(`${QUEUES} and slot >= 'djob/' and slot < 'djob0'`, QUEUES, IS_PACK)
};

create or replace function find_job(cluster text, queue text, id text) returns setof jobs language plpgsql stable security definer
set search_path from current set enable_seqscan = off set jit = off as $$
declare
  _key uuid = key_id(replace(replace(cluster, '%', '%25'), '/', '%2F') || '/' || queue || '/jobs', 'queue');
  _slot text = slot_of('djob/' || replace(id, chr(1), chr(1) || chr(3))); _bytes bytea = convert_to(id, 'UTF8');
  _pack text = 'dpacked/' || left(id, 18);
begin
  return query${
    allJobs(
      "keys.id = _key and slot = _slot",
      "keys.id = _key and position(_bytes in rows.value) > 0",
      "slot = _pack",
    )
  }
  where outbox.cluster = find_job.cluster and outbox.queue = find_job.queue and outbox.id = find_job.id;
end $$;
`;

const READS = `
create function has_packs(_feature text, _key text) returns boolean language plpgsql set enable_bitmapscan = off as $$
declare _id uuid;
begin
  if _key <> 'queue' or _feature not like '%/%/jobs' then return false; end if;
  _id = key_id(_feature, _key);
  return exists (select from rows where id = _id and ${IS_PACK});
end $$;

-- Returns the rows that the jobs of a pack would have, in MessagePack, with the names of their index rows.
create function rows_in_pack(pack rows) returns table (slot text, value bytea, index_slot text) language plpgsql stable as $$ begin
  return query select job_slot collate "default",
    substr(template, 1, length(template) - 9)
      || case when length(payload) < 256 then decode('c4', 'hex') || substr(int4send(length(payload)), 4)
        else decode('c5', 'hex') || substr(int4send(length(payload)), 3) end
      || payload || substr(template, length(template) - 7, 7)
      || case when number < 128 then substr(int8send(number), 8)
        when number < 256 then decode('cc', 'hex') || substr(int8send(number), 8)
        when number < 65536 then decode('cd', 'hex') || substr(int8send(number), 7)
        when number < 4294967296 then decode('ce', 'hex') || substr(int8send(number), 5)
        else decode('cb', 'hex') || float8send(number) end,
    case when is_done then 'dx/done/8/' else 'dx/turn/8/' end || lpad(to_hex(number), 12, '0')
  from (${jobsIn("(unpack(pack.value || '', 0)).j")}) one;
end $$;

-- Returns the next rows of a queue as if it had no packs, up to a length. There are none only at its end.
create function unpacked_rows(_id uuid, _after text, _max bigint) returns table (place text, name text, bytes bytea)
language plpgsql set enable_sort = off set enable_bitmapscan = off as $$
declare
  _from text = case when starts_with(_after, 'djob/') then 'dpacked/' || substr(_after, 6, 18)
    when _after collate "C" < 'djob/' then 'dpacked/' else 'dpacked0' end;
  _packs rows[] = array(select rows from rows where id = _id and slot >= _from and slot < 'dpacked0' order by slot limit ${PAGE});
  -- The jobs of further packs follow this name.
  _end text = coalesce('djob/' || substr((_packs[${PAGE}]).slot, 9) || '~', '~');
begin
  return query select slot collate "default", coalesce(long_name, slot) collate "default", value from (
      select *, sum(octet_length(value)) over (order by slot rows unbounded preceding) - octet_length(value) as before from (
        (select slot, long_name, value from rows where id = _id and slot > _after and slot < least(_end collate "C", 'dpacked/')
          order by slot limit 2000)
        union all (select slot, long_name, value from rows where id = _id and slot > _after and slot >= 'dpacked0' and slot < _end
          order by slot limit 2000)
        union all select one.slot, null, one.value from unnest(_packs) pack, rows_in_pack(pack) one where one.slot collate "C" > _after
        order by slot limit 2000) next) sized
    where before < _max;
end $$;
`;

const ROLLBACK = `
-- Gives the jobs of the next packs of a queue their own rows. Its version stays, as its jobs are the same.
create function dissolve_packs(_id uuid) returns void language plpgsql set enable_sort = off set enable_bitmapscan = off as $$
declare
  _pack rows; _growth bigint = 0;
  -- Without this row, the next owner deletes all indexes.
  _is_long boolean = exists (select from rows where id = _id and slot = 'dcold');
begin
  for _pack in select * from rows where id = _id and ${IS_PACK} order by slot limit ${STEP} loop
    -- The row of a run has the name of that of its last job.
    with deleted as (
      delete from rows where id = _id and slot = any (_pack.slot || array(
        select case when (run->1)::boolean then 'dx/done/8/' else 'dx/turn/8/' end
          || lpad(to_hex((run->2)::bigint + length(run->>3) / 18 - 1), 12, '0')
        from jsonb_array_elements((unpack(_pack.value || '', 0)).j) run))
      returning length(slot) + length(value) as size)
    select _growth - sum(size) into _growth from deleted;
    with job as (select * from rows_in_pack(_pack)),
    added as (
      insert into rows select _id, slot, null, value from job
      union all select _id, index_slot, null, decode('d924', 'hex') || convert_to(substr(slot, 6), 'UTF8') from job where _is_long
      returning length(slot) + length(value) as size)
    select _growth + sum(size) into _growth from added;
  end loop;
  update keys set size = size + _growth where id = _id;
end $$;

-- As "select_rows", for a caller that knows no packs: a snapshot, which has no holder, or an owner of 0.6.0.
create function select_unpacked(a jsonb) returns json language plpgsql as $$
declare _feature text = a->>'feature'; _key text = a->>'key'; _part int = a->'items'->0->'part';
begin
  if not has_packs(_feature, _key) then return select_rows(a); end if;
  if not a ? 'holder' then
    -- A snapshot names only rows that are no jobs, and reads all others in order.
    if a ? 'names' then return select_rows(a); end if;
    return (select json_build_array('[]'::json, json_build_array(json_build_array(
        coalesce(json_agg(json_build_array(name, encode(bytes, 'base64')) order by place collate "C"), '[]'), count(*) = 0)))
      from unpacked_rows(key_id(_feature, _key), slot_of(a->>'after'), (a->>'maxBytes')::bigint));
  end if;
  -- An owner selects a row before it loads a queue, and asks again while it gets no result.
  perform from fences where feature = _feature and part = _part and epoch = (a->'items'->0->'epoch')::bigint
    and holder = a->>'holder' for no key update;
  if found then
    perform dissolve_packs(key_id(_feature, _key));
    -- It has read the size of the key, and perhaps its rows. So its epoch ends, and it reads them again.
    if not has_packs(_feature, _key) then update fences set holder = '' where feature = _feature and part = _part; end if;
  end if;
  return json_build_array(fences_of(a), '[]'::json);
end $$;
`;

/** Runs with the schema as `search_path`. */
export const PACKS: Part = {
  sql: READS + ROLLBACK + VIEWS,
  operations: {
    select:
      "case when a ? 'knowsPacks' then select_rows(a) else select_unpacked(a) end",
  },
};
