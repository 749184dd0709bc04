/** The part of schema version 5 for `once`. `../../work/attempts/README.md` has the reason for each rule. */
import { grantToServers, type Part, REFUSE_IF_RENAMED } from "./part.ts";

/** The function that `once` calls in transactions of the application, with its signature. */
export const EFFECT_FUNCTION = "effect(text)";

const TABLES = `
-- The receipts of the jobs, messages and steps whose transaction has committed. An id has 6 bytes for the queue,
-- consumer or workflow, a tag of 4 bytes, and a hash. "hour" is that of its expiry, from 1970, and "subject" names the
-- work for its owner. Rows with the same source and hour share an entry of the index.
create table effects (id uuid primary key, hour int not null, feature int not null, subject bytea not null,
  result bytea, notes bytea);
create index effects_by_age on effects (substring(uuid_send(id) for 6), hour);
-- The latest round of each consumer that was moved.
create table effect_rounds (source bytea primary key, round bigint not null);
-- The number and the checksum of the deleted receipts of each queue, topic or workflow. A restore compares them.
create table effect_tallies (feature int primary key, count bigint not null, sum bigint not null);
`;

/** The present hour, from 1970. */
export const HOUR = "floor(extract(epoch from now()) / 3600)::int";
/** The source of a row of `effects`. */
export const SOURCE = "substring(uuid_send(id) for 6)";
/** The checksum of some rows of `effects`. */
const SUM = "coalesce(sum(uuid_hash(id)), 0) & 4294967295";
/** The highest id that the source of the receipt `_id` can have. */
const LAST = "(left(_id::text, 14) || 'ffff-ffff-ffffffffffff')::uuid";
/** Each row of `effects` as JSON. */
const RECEIPT =
  "json_build_array(encode(uuid_send(id), 'hex'), encode(result, 'base64'), encode(notes, 'base64'))";

/** The receipts of a claim. */
const GIVEN =
  "select id, _hour, _feature, decode(subject, 'hex') as subject from unnest(_ids, (a->>'subjects')::text[]) given (id, subject) order by id";

/** Returns the definition of `effect`. A later version adds statements to its operations `claim` and `store`. */
export function effectFunction(
  create: string,
  { claim = "", insert = "", store = "" } = {},
): string {
  return `
${create} function effect(args text) returns text language plpgsql security definer
set search_path from current set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  a jsonb = args; _source bytea = decode(a->>'source', 'hex'); _round bigint = a->>'round'; _fence bigint;
  _lock bigint = ('x' || (a->>'source'))::bit(48)::bigint; _ids uuid[] = a->>'ids'; _new uuid[]; _known json = '[]';
  _hour int = ${HOUR} + (a->>'keep')::int; _idle interval = current_setting('idle_in_transaction_session_timeout');
  _feature int = a->>'feature';
begin
  case a->>'op'
  when 'claim' then
    -- This also fails in another schema, to which the path leads after a rename.
    perform from instance where one and number = (a->>'instance')::bigint and started = pg_postmaster_start_time()
      and xid = xmin::text and database = (select oid from pg_database where datname = current_database());
    if not found then return '"elsewhere"'; end if;${claim}
    if _idle = '0' or _idle > (a->>'idle')::int * interval '1 ms' then
      perform set_config('idle_in_transaction_session_timeout', a->>'idle', true);
    end if;
    if _round is not null then
      perform pg_advisory_xact_lock_shared(_lock);
      -- This fails if the snapshot is older than a rebuild.
      if current_setting('transaction_isolation') <> 'read committed' then
        insert into effect_rounds values (_source, 0) on conflict do nothing;
      end if;
      _fence = coalesce((select round from effect_rounds where source = _source), 0);
      if _round < _fence or _round > _fence and _round % 2 = 1 then return '"fenced"'; end if;
      if _round > _fence then
        insert into effect_rounds values (_source, _round)
          on conflict (source) do update set round = greatest(effect_rounds.round, _round);
      end if;
    end if;${insert}
    -- In order, so that batches with common messages cannot deadlock. "on conflict" makes each row a third slower.
    if cardinality(_ids) > 1 then
      begin
        insert into effects (id, hour, feature, subject) ${GIVEN};
        return json_build_array(pg_current_xact_id()::text, _known);
      exception when unique_violation then null;
      end;
    end if;
    with claimed as (
      insert into effects (id, hour, feature, subject) ${GIVEN}
      on conflict (id) do nothing returning id)
    select coalesce(array_agg(id), '{}') into _new from claimed;
    if cardinality(_new) < cardinality(_ids) then
      select json_agg(${RECEIPT}) into _known
        from (select unnest(_ids) except select unnest(_new)) known (id) left join effects using (id);
      -- After a restore, a message may have another position, and the sweep must ask for that one.
      update effects set subject = moved.subject from (${GIVEN}) moved
        where effects.id = any (_ids) and effects.id = moved.id and effects.subject <> moved.subject;
    end if;
    return json_build_array(pg_current_xact_id()::text, _known);
  when 'store' then
    if pg_current_xact_id_if_assigned()::text = a->>'transaction' then
      update effects set result = decode(a->>'result', 'base64'), notes = decode(a->>'notes', 'base64') where id = _ids[1];${store}
    end if;
    return pg_current_xact_id_if_assigned()::text;
  when 'rebuild' then
    ${REFUSE_IF_RENAMED}
    perform pg_advisory_xact_lock(_lock);
    insert into effect_rounds values (_source, _round) on conflict (source) do update set round = _round;
    return 'null';
  end case;
end $$;
`;
}

const IN_TRANSACTIONS = `${effectFunction("create")}
${grantToServers(EFFECT_FUNCTION)}
`;

const FOR_SERVERS = `
-- Returns the receipts with some ids, or null while a transaction of this instance has not ended.
create function find_effects(a jsonb) returns json language plpgsql as $$ begin
  if a->'instance' = a #> '{stamp,instance}' and pg_xact_status((a->>'transaction')::xid8) = 'in progress' then
    return 'null';
  end if;
  return (select coalesce(json_agg(${RECEIPT}), '[]') from effects where id = any ((a->>'ids')::uuid[]));
end $$;

-- Adds a receipt that no server can have to the arguments of "attach", if a transaction of "once" is lost.
create function with_effects(a jsonb) returns jsonb language plpgsql as $$ begin
  if exists (select from jsonb_array_elements_text(a->'effects') given
    where not exists (select from effects where id = given::uuid))
  then
    return jsonb_set(a, '{receipts,effects}', '1');
  end if;
  return a;
end $$;

-- Returns the sources that have expired receipts, each with the hours since its first one has expired.
create function list_effects() returns json language plpgsql set enable_sort = off as $$
declare _source bytea = ''; _hour int; _before int = ${HOUR}; _found json[] = '{}';
begin
  loop
    select ${SOURCE}, hour into _source, _hour from effects where ${SOURCE} > _source order by 1, 2 limit 1;
    exit when not found;
    if _hour < _before then _found = _found || json_build_array(encode(_source, 'hex'), _before - _hour); end if;
  end loop;
  return to_json(_found);
end $$;

-- Returns the tallies of the next receipts of a feature and of its deleted ones, and where to continue. It is stable,
-- so both are of one moment.
create function count_effects(a jsonb) returns json language plpgsql stable set enable_sort = off as $$
declare
  _id uuid = coalesce(a->>'after', repeat('0', 32)); _feature int = a->>'feature'; _found int; _last uuid;
begin
  loop
    select id, feature into _id, _found from effects where id > _id order by id limit 1;
    _last = ${LAST};
    exit when _id is null or _found = _feature;
    _id = _last;
  end loop;
  _last = coalesce((select id from effects where id between _id and _last order by id offset 20000 limit 1), _last);
  return json_build_array(
    (select json_build_array(count(*), ${SUM}) from effects where id between _id and _last),
    coalesce((select json_build_array(count, sum) from effect_tallies where feature = _feature), '[0, 0]'), _last);
end $$;

-- Deletes the receipts in "over", renews those in "open", and returns their number and the next old ones of a source.
create function sweep_effects(a jsonb) returns json language plpgsql set enable_bitmapscan = off as $$
declare _source bytea = decode(a->>'source', 'hex'); _before int = ${HOUR} - (a->>'grace')::int; _count int;
begin
  with deleted as (
    delete from effects where id = any (array(
      select id from effects where id = any ((a->>'over')::uuid[]) and hour < _before for update skip locked))
    returning id, feature),
  tallied as (
    insert into effect_tallies as t select feature, count(*), ${SUM} from deleted group by feature
    on conflict (feature) do update set count = t.count + excluded.count, sum = (t.sum + excluded.sum) & 4294967295)
  select count(*) into _count from deleted;
  update effects set hour = ${HOUR} + (a->>'keep')::int where id = any (array(
    select id from effects where id = any ((a->>'open')::uuid[]) for update skip locked));
  return json_build_array(_count, array(
    select json_build_array(encode(uuid_send(id), 'hex'), encode(subject, 'base64')) from effects
    where ${SOURCE} = _source and hour < _before order by hour limit (a->>'limit')::int));
end $$;
`;

const PUBLISH = `
-- The function of version 3, which now gives each message an origin. A restore can reuse the number of its row.
create or replace function publish(cluster text, topic text, data jsonb, key text = null, id text = null)
returns void language plpgsql security definer set search_path from current as $$
declare _fault text = case
  when coalesce(cluster, '') = '' or coalesce(topic, '') = '' then 'name its cluster and its topic'
  when length(id) not between 1 and 100 then 'its id must have 1 to 100 characters'
  when length(key) > 100 then 'its key must have at most 100 characters'
  when octet_length(data::text) > 500000 then 'its data must have at most 500,000 bytes' end;
begin
  ${REFUSE_IF_RENAMED}
  if _fault is not null then
    raise invalid_parameter_value using message = 'Cannot publish the message: ' || _fault;
  end if;
  insert into outbox (cluster, queue, id, data, options) values (cluster, topic, coalesce(id, ''),
    coalesce(data, 'null'), jsonb_build_object('message', 1, 'key', coalesce(key, ''),
      'origin', left(encode(sha256(uuid_send(gen_random_uuid())), 'hex'), 24)));
end $$;
`;

/** Runs with the schema as `search_path`. */
export const EFFECTS: Part = {
  sql: TABLES + IN_TRANSACTIONS + FOR_SERVERS + PUBLISH,
  operations: {
    attach: "attach(with_effects(a))",
    "count_effects": "count_effects(a)",
    "find_effects": "find_effects(a)",
    "list_effects": "list_effects()",
    "sweep_effects": "sweep_effects(a)",
  },
};
