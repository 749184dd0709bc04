/** The part of schema version 5 that reads a segment of a topic in one statement. */
import type { Part } from "./part.ts";

/** Runs with the schema as `search_path`. */
export const LOADS: Part = {
  sql: `
-- As "load", but up to four keys come with their rows if each has 320 KiB at most, as a segment has.
-- It joins the JSON as text: base64 without its line breaks needs no escapes, for which the functions of JSON check
-- each character. And an aggregate with an order would copy each value into a sort.
create function load_text(a jsonb) returns text language plpgsql as $$
declare _feature text = a->>'feature'; _max int = case when jsonb_array_length(a->'items') <= 4 then 327680 else 65536 end;
begin
  return '[' || fences_of(a) || ',[' || array_to_string(array(
    select (
      select concat('[', epoch, ',', n, ',', size, ',', coalesce(to_json(due), 'null'), ',', case when size <= _max then
        '[' || array_to_string(array(
          select '[' || to_json(coalesce(long_name, slot)) || ',"' || replace(encode(value, 'base64'), chr(10), '') || '"]'
          from rows where id = keys.id order by slot), ',') || ']'
        else 'null' end, ']')
      from keys where id = key_id(_feature, item.key))
    from jsonb_to_recordset(a->'items') item (i int, key text) order by i), ',', 'null') || ']]';
end $$;
`,
  operations: { load: "load_text(a)" },
};
