/** The part of schema version 6 with which a restore adds or deletes many keys at once. */
import type { Part } from "./part.ts";

/** Runs with the schema as `search_path`. */
export const INSERTS: Part = {
  sql: `
-- Adds and deletes keys, without the lookups that "write" makes for each key and row. Each column is an array, and
-- "bytes" has all values. "places" has the item of each key, and "owners" the key of each row.
-- The result is [true], or [false] without any change if a new key exists or a fence refuses.
create function insert_keys(a jsonb) returns json language plpgsql as $$
declare
  _feature text = a->>'feature'; _holder text = a->>'holder'; _turn int = a->'turn';
  _parts int[]; _epochs bigint[]; _ns bigint[];
  _keys text[] = array(select jsonb_array_elements_text(a->'keys')); _bytes bytea = decode(a->>'bytes', 'base64');
  _ids uuid[] = array(select key_id(_feature, unnest(_keys))); _is_made boolean;
  _deleted uuid[] = array(select key_id(_feature, key) from jsonb_array_elements_text(a->'deleted') key);
begin
  select array_agg(part), array_agg(epoch), array_agg(n) into _parts, _epochs, _ns
    from jsonb_to_recordset(a->'items') item (part int, epoch bigint, n bigint);
  -- Steps 1 and 2 of "write".
  with locked as (select * from fences where feature = _feature and part = any (_parts) order by part for no key update)
  select count(*) = cardinality(_parts) into _is_made from locked join unnest(_parts, _epochs) term (part, epoch) using (part, epoch)
    where holder = _holder and turn <= _turn;
  if _is_made then
    update fences set turn = _turn where feature = _feature and part = any (_parts) and turn < _turn;
    begin
      if _deleted <> '{}' then
        delete from rows where id = any (_deleted);
        delete from keys where id = any (_deleted);
      end if;
      insert into keys select id, _feature, _parts[place], key, _epochs[place], _ns[place], size, nullif(alarm, 0) from (
        select unnest(_ids), unnest(_keys), unnest((a->>'places')::int[]), unnest((a->>'sizes')::bigint[]),
          unnest((a->>'alarms')::bigint[])) given (id, key, place, size, alarm);
      insert into rows select _ids[owner], slot_of(name), case when length(name) > 500 then name end, substr(_bytes, start, length) from (
        select unnest((a->>'owners')::int[]), jsonb_array_elements_text(a->'names'), unnest((a->>'starts')::int[]),
          unnest((a->>'lengths')::int[])) given (owner, name, start, length);
    exception when unique_violation then _is_made = false;
    end;
  end if;
  return json_build_array(fences_of(a), array[_is_made]);
end $$;
`,
  operations: { "insert_keys": "insert_keys(a)" },
};
