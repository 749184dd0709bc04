/** The part of schema version 2 for the outbox. `../../work/outbox/README.md` has the reason for each rule. */
import { type Part, REFUSE_IF_RENAMED } from "./part.ts";

/** The functions with which applications add jobs, with their signatures. */
export const ADDING_FUNCTIONS: readonly string[] = [
  "add_job(text, text, jsonb, text, float8, float8, text, int)",
  "add_job(varchar, text, json, text, float8, float8, text, int)",
  "add_encoded(text)",
];

const ADDING = `
-- "cluster" is no text, which is the preferred type. So data without a type still means the function of version 1.
create function add_job(cluster varchar, queue text, data json, id text = null, delay float8 = null,
  priority float8 = null, key text = null, attempts int = null)
returns text language plpgsql security definer set search_path from current as $$ begin
  ${REFUSE_IF_RENAMED}
  return add_job(cluster::text, queue, data::jsonb, id, delay, priority, key, attempts);
end $$;

-- For devts, in a transaction of the application, whose role may lack the right to "call". Returns the id of that.
create function add_encoded(args text) returns text language plpgsql security definer
set search_path from current as $$
declare a jsonb = args;
begin
  ${REFUSE_IF_RENAMED}
  insert into outbox (cluster, queue, id, bytes, options)
    select a->>'cluster', a->>'queue', one->>'id', decode(one->>'bytes', 'base64'), one->'options'
    from jsonb_array_elements(a->'rows') with ordinality given (one, i) order by i;
  return pg_current_xact_id()::text;
end $$;

-- Roles that could add jobs can also use the new functions.
declare _role text;
begin
  for _role in select distinct grantee::regrole::text from pg_proc, aclexplode(proacl)
    where oid in ('call(text, text)'::regprocedure, '${
      ADDING_FUNCTIONS[0]
    }'::regprocedure) and grantee <> 0
  loop
    execute 'grant execute on function ${
      ADDING_FUNCTIONS.slice(1).join(", ")
    } to ' || _role;
  end loop;
end;
`;

/** Without statistics, as after a burst of jobs, PostgreSQL would otherwise read and sort all rows of a queue. */
const BY_INDEX = "set enable_sort = off set enable_bitmapscan = off";

const READING = `
create function look_outbox(a jsonb) returns json language plpgsql ${BY_INDEX} as $$ begin
  return json_build_array(
    (select n from outbox where cluster = a->>'cluster' and queue = a->>'queue' and error is null order by n desc limit 1),
    (select coalesce(json_agg(xact), '[]') from jsonb_array_elements_text(a->'transactions') xact
      where not pg_visible_in_snapshot(xact::xid8, pg_current_snapshot())));
end $$;

-- Returns a page of rows. It measures their text, as stored data may be compressed.
create function read_outbox(a jsonb) returns json language plpgsql ${BY_INDEX} as $$
declare
  _cluster text = a->>'cluster'; _queue text = a->>'queue'; _id text = a->>'id';
  _after bigint = a->>'after'; _through bigint = a->>'through'; _limit int = a->>'limit';
  _row record; _json text; _rows json[] = '{}'; _size bigint = 0;
begin
  for _row in select * from outbox where cluster = _cluster and queue = _queue and n > _after and n <= _through
    and error is null and (_id is null or id = _id) order by n limit _limit
  loop
    _json = _row.data::text;
    _size = _size + coalesce(octet_length(_row.bytes), octet_length(_json), 0);
    exit when _size > 500000 and cardinality(_rows) > 0;
    _rows = array_append(_rows, json_build_array(_row.n, _row.id, _json, encode(_row.bytes, 'base64'), _row.options,
      1000 * extract(epoch from clock_timestamp() - _row.added)));
  end loop;
  return to_json(_rows);
end $$;

-- Deletes the rows that the queue has committed, marks those that it has refused, and returns the next ones.
create function take_outbox(a jsonb) returns json language plpgsql ${BY_INDEX} as $$
declare _cluster text = a->>'cluster'; _queue text = a->>'queue'; _refused record;
begin
  delete from outbox where ctid = any (array(
    select (select ctid from outbox where cluster = _cluster and queue = _queue and n = taken::bigint)
    from jsonb_array_elements_text(a->'taken') taken));
  for _refused in select * from jsonb_to_recordset(a->'refused') refused (n bigint, error text) loop
    update outbox set error = _refused.error where cluster = _cluster and queue = _queue and n = _refused.n;
  end loop;
  return read_outbox(a);
end $$;

-- Counts the rows of each queue of a cluster, and of the clusters that no server has ever used.
create function count_outbox(a jsonb) returns json language plpgsql as $$
declare _cluster text = a->>'cluster'; _queue text = a->>'queue';
begin
  return (select coalesce(json_agg(json_build_array(cluster, queue, waiting,
      coalesce(1000 * extract(epoch from clock_timestamp() - oldest), 0), refused)), '[]')
    from (
      select * from (
        select cluster, queue, count(*) - count(error) as waiting, count(error) as refused,
          min(added) filter (where error is null) as oldest
        from outbox where _queue is null or (cluster, queue) = (_cluster, _queue) group by cluster, queue) counted
      where cluster = _cluster or not exists (select from members where members.cluster = counted.cluster)
        and not exists (select from register_floors
          where starts_with(feature, replace(replace(cluster, '%', '%25'), '/', '%2F') || '/'))
      order by oldest limit 100) listed);
end $$;
`;

/** Runs with the schema as `search_path`. */
export const OUTBOX: Part = {
  sql: ADDING + READING,
  operations: {
    "look_outbox": "look_outbox(a)",
    "read_outbox": "read_outbox(a)",
    "take_outbox": "take_outbox(a)",
    "count_outbox": "count_outbox(a)",
  },
};
