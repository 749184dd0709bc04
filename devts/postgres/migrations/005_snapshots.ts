/** The part of schema version 5 that reads a snapshot for a backup. It runs in read-only transactions. */
import type { Part } from "./part.ts";

/** Runs with the schema as `search_path`. */
export const SNAPSHOTS: Part = {
  sql: `
-- Returns the next keys of a partition, each with its rows unless it is long. A page ends after 256 KiB.
create function snapshot_keys(a jsonb) returns json language plpgsql as $$
declare
  _feature text = a->>'feature'; _part int = a->>'part'; _after text collate "C" = a->>'after';
  _key record; _rows json; _size bigint; _room bigint = 262144; _keys json[] = '{}';
begin
  for _key in select * from keys where feature = _feature and part = _part
    and left(key, 500) >= left(_after, 500) and key > _after order by left(key, 500), key limit 200
  loop
    _rows = null; _size = _key.size;
    if _size <= 262144 then
      select coalesce(json_agg(json_build_array(coalesce(long_name, slot), encode(value, 'base64'))), '[]'),
        coalesce(sum(octet_length(value)), 0) into _rows, _size from rows where id = _key.id;
    end if;
    _keys = array_append(_keys, json_build_array(_key.key, json_build_array(_key.epoch, _key.n, _key.size, _key.due), _rows));
    _room = _room - _size;
    exit when _room <= 0;
  end loop;
  return to_json(_keys);
end $$;

-- Returns the next registers with a prefix and a value.
create function snapshot_registers(a jsonb) returns json language plpgsql as $$
declare _feature text = a->>'feature'; _prefix text collate "C" = a->>'prefix'; _after text collate "C" = a->>'after';
begin
  return (select coalesce(json_agg(json_build_array(key, encode(value, 'base64')) order by key), '[]') from (
    select key, value from registers where feature = _feature and key >= _prefix and key > _after
      and starts_with(key, _prefix) and value is not null order by key limit 200) next);
end $$;
`,
  operations: {
    "snapshot_keys": "snapshot_keys(a)",
    "snapshot_head":
      "coalesce((select json_build_array(epoch, n, size, due) from keys where id = key_id(a->>'feature', a->>'key')), 'null')",
    "snapshot_registers": "snapshot_registers(a)",
  },
};
