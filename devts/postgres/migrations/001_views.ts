/** The views of schema version 1. They are for people: they have no index, and nobody can write through them. */

/** Runs with the schema as `search_path`. */
export const VIEWS: string = `
-- Reads the MessagePack value at "at" as JSON, and advances "at". Dates become ISO strings, and bytes base64.
create function unpack(b bytea, inout at int, out j jsonb) language plpgsql stable set search_path from current as $$
declare tag int = get_byte(b, at); width int; n numeric = 0; name record; item record;
begin
  at = at + 1;
  width = case when tag in (196, 204, 208, 217) then 1 when tag in (197, 205, 209, 218, 220, 222) then 2
    when tag in (198, 206, 210, 219, 221, 223) then 4 when tag in (203, 207, 211) then 8 else 0 end;
  for i in 1..width loop n = n * 256 + get_byte(b, at); at = at + 1; end loop;
  n = case when tag between 128 and 159 then tag & 15 when tag between 160 and 191 then tag & 31 else n end;
  if tag < 128 or tag > 223 then j = to_jsonb(tag - 256 * (tag >> 7));
  elsif tag < 144 or tag > 221 then
    j = '{}';
    for i in 1..n loop
      name = unpack(b, at); item = unpack(b, name.at); at = item.at;
      j = j || jsonb_build_object(name.j #>> '{}', item.j);
    end loop;
    if n = 1 and jsonb_typeof(j->'__Date__') = 'number' then
      j = to_jsonb(to_char(to_timestamp((j->'__Date__')::numeric / 1000) at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"'));
    end if;
  elsif tag < 160 or tag > 219 then
    j = '[]';
    for i in 1..n loop item = unpack(b, at); at = item.at; j = j || jsonb_build_array(item.j); end loop;
  elsif tag < 192 or tag > 216 then
    -- JSON in PostgreSQL cannot hold U+0000.
    j = to_jsonb(convert_from(decode(regexp_replace(encode(substr(b, at + 1, n::int), 'escape'),
      '(\\\\\\\\)|\\\\000', '\\1', 'g'), 'escape'), 'UTF8'));
    at = at + n;
  elsif tag < 196 then j = (array['null', 'null', 'false', 'true'])[tag - 191];
  elsif tag = 203 then
    j = case mod(div(n, 4503599627370496), 2048) when 0 then '0' when 2047 then 'null' else to_jsonb(
      (1 - 2 * div(n, 9223372036854775808))::float8 * (1 + mod(n, 4503599627370496)::float8 / 4503599627370496)
      * 2::float8 ^ (mod(div(n, 4503599627370496), 2048) - 1023)::float8) end;
  elsif tag between 204 and 211 then
    j = to_jsonb(trunc(case when tag > 207 and n >= 2::numeric ^ (8 * width - 1) then n - 2::numeric ^ (8 * width) else n end));
  elsif tag < 199 then j = to_jsonb(translate(encode(substr(b, at + 1, n::int), 'base64'), chr(10), '')); at = at + n;
  else raise 'unknown tag %', tag;
  end if;
end $$;

-- Returns a value as JSON, or null if it is no MessagePack, as with another codec.
create function decoded(b bytea) returns jsonb language plpgsql stable set search_path from current as $$ begin
  return (unpack(b, 0)).j;
exception when others then return null;
end $$;

create view objects as
  select split_part(feature, '/', 1) as cluster, substr(feature, strpos(feature, '/') + 1) as name, key,
    substr(coalesce(long_name, slot), 2) as "row", decoded(value) as value
  from keys join rows using (id) where slot like 'd%';

create view jobs as
  with stored as materialized (
    select feature, substr(coalesce(long_name, slot), 2) as name, decoded(value) as job from keys join rows using (id)
    where key = 'queue' and feature like '%/jobs' and (slot like 'djob/%' or slot like 'dworker/%')),
  running as materialized (
    select feature, 'job/' || (held #>> '{}') as name from stored, jsonb_array_elements(case when name like 'worker/%' then job end) held
    where jsonb_typeof(held) = 'string')
  select split_part(feature, '/', 1) as cluster, left(substr(feature, strpos(feature, '/') + 1), -5) as queue, substr(name, 5) as id,
    case when (feature, name) in (select * from running) then 'running'
      when job->>'state' = 'failed' and job->>'error' = 'It was cancelled' then 'cancelled' else job->>'state' end as state,
    decoded(decode(job->>'data', 'base64')) as data, decoded(decode(job->>'result', 'base64')) as result,
    nullif(job->>'error', '') as error, (job->'attempts')::int as attempts, nullif(job->>'key', '') as key,
    to_timestamp((job->'added')::float8 / 1000) as added, to_timestamp(nullif((job->'due')::float8, 0) / 1000) as due,
    to_timestamp(nullif((job->'ended')::float8, 0) / 1000) as ended
  from stored where name like 'job/%'
  union all
  select cluster, queue, id, case when error is null then 'outbox' else 'refused' end, coalesce(data, decoded(bytes)),
    null, error, 0, nullif(options->>'key', ''), added, null, null from outbox;
`;
