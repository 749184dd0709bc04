/** The part of schema version 6 that lists and deletes features. `node/objects/inventory/README.md` has the protocol. */
import type { Part } from "./part.ts";

/** Returns the number of the advisory lock on the name of a feature. */
function lockOf(feature: string): string {
  return `hashtextextended('devts delete ' || current_schema || ' ' || ${feature}, 0)`;
}

/** Returns the function that begins a deletion. `queue` is the condition for the names of its rows in the outbox. */
export function detachFunction(create: string, queue: string): string {
  return `${create} function detach_feature(a jsonb) returns json language plpgsql as $$
declare
  _feature text = a->>'feature'; _prefix text = a->>'prefix'; _name text = substr(_feature, length(_prefix) + 1);
  _names text[] = array(select jsonb_array_elements_text(a->'names')); _cluster text = a->>'cluster';
  _queue text = regexp_replace(_name, '/[^/]*$', ''); _head uuid = key_id(_feature, 'head');
  _number int; _server text; _waiting bigint; _sources bytea[] = '{}'; _source bytea = ''; _of int;
begin
  set local lock_timeout = '4s';
  perform pg_advisory_xact_lock(${lockOf("_feature")});
  perform from fences where feature = _feature order by part for update;
  if feature_version(a) <> a->>'version' then return '["used", ""]'; end if;
  select id into _server from members where cluster = _cluster and seen > now() - interval '1 minute' and not a->'cleared' ? id;
  if found then return json_build_array('server', _server); end if;
  _number = sole_number(_feature);
  if _number is not null then
    select count(*) into _waiting from outbox where cluster = _cluster and queue ${queue} and error is null;
    if _waiting > 0 then return json_build_array('outbox', _waiting::text); end if;
    delete from outbox where cluster = _cluster and queue ${queue} and error is not null;
    loop
      select substring(uuid_send(id) for 6), feature into _source, _of from effects where substring(uuid_send(id) for 6) > _source order by 1 limit 1;
      exit when not found;
      if _of = _number then _sources = _sources || _source; end if;
    end loop;
  end if;
  -- A round that stays would fence a later consumer of the same name.
  delete from effect_rounds where source = any (_sources || array(
    select substr(receipt_hash(_feature, consumer), 5, 6) from (
      select substr(slot, 11) from rows where id = _head and slot > 'dconsumer/' and slot < 'dconsumer0'
      union
      select jsonb_path_query(decoded(value), '$[*]') #>> '{}' from rows where id = _head and slot = 'dremoved') known (consumer)));
  with deleted as (delete from fences where feature = _feature returning holder || ' ' || epoch as term, epoch)
  insert into deletions values (_feature, 0, array(select distinct term from deleted), _sources, (select coalesce(max(epoch), 0) from deleted))
    on conflict (feature) do update set part = 0, terms = excluded.terms, sources = _sources, epoch = greatest(deletions.epoch, excluded.epoch);
  delete from registers where feature = any (_names);
  delete from register_floors where feature = any (_names);
  -- The feature may have kept its table of owners in a coordination of the application.
  update registers set value = null, version = nextval('versions')
    where feature = any (array(select feature from register_floors where starts_with(feature, _prefix)))
      and key > 'v/objects/' and key < 'v/objects0' and regexp_replace(key, '^v/objects/(/[^/]+/)?', '') = _name;
  return change_mark('null');
end $$;`;
}

/** Runs with the schema as `search_path`. */
export const FEATURES: Part = {
  sql: `
-- A row for each deleted name. "part" is the partition at which the deletion continues, or null once it has finished.
-- "terms" has the last holders of the fences with their epochs, and "sources" those of the receipts of once().
-- A later feature of the name begins above "epoch".
create table deletions (feature text primary key, part int, terms text[] not null, sources bytea[] not null, epoch bigint not null);

-- Servers of every release need a register and a fence before they read or write a key.
create function refuse_deleted() returns trigger language plpgsql set search_path from current as $$
declare _feature text = new.feature; _term text; _deletion deletions;
begin
  if tg_table_name = 'fences' then _term = new.holder || ' ' || new.epoch;
  else _feature = regexp_replace(_feature, '/table$', '');
  end if;
  perform pg_advisory_xact_lock_shared(${lockOf("_feature")});
  select * into _deletion from deletions where feature = _feature;
  if _deletion.part is not null then
    raise sqlstate '22DV1' using message = format('%s is being deleted, and can be used once that has finished', _feature);
  elsif _term = any (_deletion.terms) then
    raise sqlstate '22DV1' using message = format('%s was deleted while this server was away: restart it', _feature);
  end if;
  return new;
end $$;
create trigger refuse_deleted before insert on fences for each row execute function refuse_deleted();
create trigger refuse_deleted before insert on registers for each row execute function refuse_deleted();

-- Skips from feature to feature in the index.
create function fenced_features() returns setof text language sql stable as $$
  with recursive found (feature) as (
    select min(feature) from fences
    union all
    select (select min(feature) from fences where feature > found.feature) from found where feature is not null)
  select feature from found where feature is not null $$;

create function feature_names(a jsonb) returns json language plpgsql as $$
declare _prefix text = a->>'prefix';
begin
  return json_build_array(
    array(select substr(feature, length(_prefix) + 1) from (select feature from register_floors union select fenced_features()) stored
      where starts_with(feature, _prefix)),
    array(select substr(feature, length(_prefix) + 1) from deletions where starts_with(feature, _prefix) and part is not null));
end $$;

create function feature_keys(a jsonb) returns json language plpgsql set enable_bitmapscan = off as $$
declare _feature text = a->>'feature'; _part int = a->>'part'; _after text collate "C" = a->>'after';
begin
  if a->'hasObjects' = 'false' then
    return to_json(array(select json_build_array(0, key, length(key) + length(value), 0) from registers
      where feature = _feature and key > _after and value is not null and left(key, 2) in ('j/', 'v/') order by key limit 1000));
  end if;
  return to_json(array(
    select json_build_array(part, key, size, greatest(due, 0)) from keys
    where feature = _feature and (part, left(key, 500)) >= (_part, left(_after, 500)) and (part, key) > (_part, _after)
    order by part, left(key, 500), key limit 1000));
end $$;

create function feature_rows(a jsonb) returns json language plpgsql set enable_sort = off set enable_bitmapscan = off as $$
declare _prefix text = a->>'prefix'; _after text = slot_of(a->>'after'); _id uuid; _row record; _rows json[] = '{}'; _room int = 1e6;
begin
  for i in 0..jsonb_array_length(a->'keys') - 1 loop
    _id = key_id(a->>'feature', a->'keys'->>i);
    -- A queue is the only key of its feature.
    if _prefix = 'djob/' and has_packs(a->>'feature', a->'keys'->>i) then
      return (select coalesce(json_agg(json_build_array(i, name, encode(bytes, 'base64')) order by place collate "C"), '[]')
        from unpacked_rows(_id, greatest(_after collate "C", _prefix), _room) where starts_with(place, _prefix));
    end if;
    for _row in select * from rows where id = _id and slot >= _prefix and slot > _after and slot < _prefix || chr(1114111) order by slot loop
      _rows = array_append(_rows, json_build_array(i, coalesce(_row.long_name, _row.slot), encode(_row.value, 'base64')));
      _room = _room - 1000 - length(_row.value);
      if _room <= 0 then return to_json(_rows); end if;
    end loop;
    _after = '';
  end loop;
  return to_json(_rows);
end $$;

create function feature_version(a jsonb) returns text language plpgsql as $$
declare _names text[] = array(select jsonb_array_elements_text(a->'names'));
begin
  return concat((select max(version) from registers where feature = any (_names)), ' ',
    (select sum(epoch) from fences where feature = any (_names)));
end $$;

-- The hash that names a queue, a topic or a workflow in the receipts of once(), or with a consumer their source.
-- It is null for other features. The class Receipts computes the same.
create function receipt_hash(_feature text, _consumer text) returns bytea language sql stable as $$
  select sha256(convert_to(to_json(array_remove(array[replace(replace(parts[1], '%2F', '/'), '%25', '%'), parts[2], _consumer], null))::text, 'UTF8'))
  from regexp_match(_feature, '^([^/]*)/(.*)/(?:jobs|topic|workflow)$') parts where parts is not null $$;

-- The number of a feature in those receipts. It is null if another feature has it too, as a queue and a topic of the
-- same name do. That one then keeps the receipts, and the rows in the outbox.
create function sole_number(_feature text) returns int language sql stable as $$
  select ('x' || encode(own, 'hex'))::bit(32)::int from substr(receipt_hash(_feature, null), 1, 4) own
  where not exists (select from fenced_features() other where other <> _feature and substr(receipt_hash(other, null), 1, 4) = own) $$;

${detachFunction("create", "= _queue")}

create function purge_feature(a jsonb) returns json language plpgsql set enable_sort = off set enable_bitmapscan = off as $$
declare _feature text = a->>'feature'; _part int; _sources bytea[]; _ids uuid[]; _count int; _bytes bigint; _number int;
begin
  -- A statement that comes late must not touch a later feature of the same name.
  select part, sources into _part, _sources from deletions where feature = _feature and part is not null for update;
  if not found then return 'null'; end if;
  select array_agg(id), min(part) into _ids, _part from (
    select id, part from keys where feature = _feature and part >= _part order by part limit 500) next;
  if _ids is not null then
    with deleted as (
      delete from rows where ctid = any (array(select ctid from rows where id = any (_ids) limit 2000))
      returning length(slot) + length(value) as size)
    select count(*), coalesce(sum(size), 0) into _count, _bytes from deleted;
    if _count < 2000 then delete from keys where id = any (_ids); end if;
    update deletions set part = _part where feature = _feature and part < _part;
    return to_json(_bytes);
  end if;
  _number = sole_number(_feature);
  delete from effects where id = any (array(
    select id from effects where substring(uuid_send(id) for 6) = any (_sources) and feature = _number limit 5000));
  if found then return '0'; end if;
  delete from effect_tallies where feature = _number;
  delete from pieces where feature = _feature;
  update deletions set part = null, sources = '{}' where feature = _feature;
  return 'null';
end $$;
`,
  operations: {
    "feature_names": "feature_names(a)",
    "count_partitions":
      "to_json((select coalesce(max(part) + 1, 0) from fences where feature = a->>'feature'))",
    "feature_keys": "feature_keys(a)",
    "feature_rows": "feature_rows(a)",
    "feature_version": "to_json(feature_version(a))",
    "deleted_epoch":
      "to_json((select coalesce(max(epoch), 0) from deletions where feature = a->>'feature'))",
    "detach_feature": "detach_feature(a)",
    "purge_feature": "purge_feature(a)",
  },
};
