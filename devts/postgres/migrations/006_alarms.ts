/**
 * The part of schema version 6 that lists runs by their alarms. All runs that wait without a timeout have the same
 * alarm, and the index of alarms lacks the key. A further index would slow each step, and building it would block writes.
 */
import type { Part } from "./part.ts";

/** Runs with the schema as `search_path`. */
export const ALARMS: Part = {
  sql: `
-- Returns the next keys of a partition that have one alarm. It sorts a few, and finds many in the index of keys.
create function keys_due(_feature text, _part int, _due float8, _after text, _limit int) returns text[] language plpgsql stable as $$
declare _few text[] = array(select key from keys where feature = _feature and part = _part and due = _due limit 500);
begin
  if cardinality(_few) < 500 then
    return array(select key collate "C" from unnest(_few) key where key > _after collate "C" order by 1 limit _limit);
  end if;
  -- "due + 0" rules out the index of alarms.
  return array(select key from keys where feature = _feature and part = _part and due + 0 = _due
    and left(key, 500) >= left(_after, 500) and key > _after order by left(key, 500), key limit _limit);
end $$;

-- Returns the next 200 alarms of a partition. Only the first and the last time can have more keys than that.
create function alarms_after(_feature text, _part int, _since float8, _after text, _until float8) returns json language plpgsql stable as $$
begin
  return (
    with later as (
      select key, due from keys where feature = _feature and part = _part and due > _since and due <= _until
      order by due limit 200),
    edge as (select max(due) as due from later having count(*) = 200)
    select coalesce(json_agg(json_build_array(key, due) order by due, key), '[]') from (
      select key collate "C", _since as due from unnest(keys_due(_feature, _part, _since, _after, 200)) key
      union all select key, due from later where due not in (select due from edge)
      union all select key, due from edge, unnest(keys_due(_feature, _part, due, '', 200)) key
      order by due, key limit 200) next);
end $$;

-- As "alarms", which sorts all keys of a time for each page.
create function next_alarms(a jsonb) returns json language plpgsql as $$
declare _feature text = a->>'feature';
begin
  return json_build_array(fences_of(a), (
    select json_agg(coalesce((
      select alarms_after(_feature, item.part, since, after, until) from (
        select from keys where feature = _feature and part = item.part and due between since and until
        order by due limit 1) one), '[]') order by i)
    from jsonb_to_recordset(a->'items') item (i int, part int, since float8, after text, until float8)));
end $$;

-- Returns some keys, each with its alarm and the value of "row". A key that has the row "unless" gets no value.
create function peek_keys(a jsonb, _keys text[]) returns json language plpgsql stable as $$
declare _feature text = a->>'feature'; _row text = a->>'row'; _unless text = a->>'unless';
begin
  return (select coalesce(json_agg(json_build_array(given, coalesce((select due from keys where id = own), 0), (
      select encode(value, 'base64') from rows where id = own and slot = _row
        and not exists (select from rows where id = own and slot = _unless)))), '[]')
    from unnest(_keys) given, key_id(_feature, given) own);
end $$;

-- Does the same for the "limit" latest alarms in each of the "ranges". Keys with the same alarm are ordered by partition
-- and key. At the end of a range, they begin after "part" and "after". It is stable, and so reads one snapshot.
create function latest_alarms(a jsonb) returns json language plpgsql stable as $$
declare
  _feature text = a->>'feature'; _limit int = a->>'limit'; _first int = a->>'part'; _last int = (a->>'parts')::int - 1;
  _from float8; _until float8; _dues float8[]; _keys text[]; _all text[] = '{}';
begin
  for _from, _until in select span->>0, span->>1 from jsonb_array_elements(a->'ranges') span loop
    _keys = '{}';
    _dues = '{}';
    for _part in _first.._last loop
      exit when cardinality(_keys) >= _limit;
      _keys = _keys || keys_due(_feature, _part, _until, case when _part = _first then a->>'after' else '' end, _limit);
    end loop;
    if cardinality(_keys) < _limit then
      -- Each partition raises the bound for the next ones, so that most of them read only a few entries.
      for _part in 0.._last loop
        _dues = array(select unnest(_dues) union all (
          select due from keys where feature = _feature and part = _part and due > _from and due < _until
          order by due desc limit _limit) order by 1 desc limit _limit);
        _from = coalesce(_dues[_limit], _from);
      end loop;
      _keys = _keys || array(select key from generate_series(0, _last) own, lateral (
        select key from keys where feature = _feature and part = own and due > _from and due < _until
        order by due desc limit _limit) later);
      for _part in 0.._last loop
        exit when cardinality(_keys) >= _limit;
        _keys = _keys || keys_due(_feature, _part, _from, '', _limit - cardinality(_keys));
      end loop;
    end if;
    _all = _all || _keys;
  end loop;
  return peek_keys(a, _all);
end $$;
`,
  operations: {
    alarms: "next_alarms(a)",
    "peek_keys":
      "peek_keys(a, array(select jsonb_array_elements_text(a->'keys')))",
    "latest_alarms": "latest_alarms(a)",
  },
};
