/** The part of schema version 5 that tells a process on the relay that has exited from one that is silent. */
import type { Part } from "./part.ts";

/** Runs with the schema as `search_path`. */
export const EXITS: Part = {
  sql: `
-- Adds to the result of "relay" those of the peers that are gone whose listening connection has closed, and not
-- because the database has restarted.
create function relay_with_exits(a jsonb) returns json language plpgsql as $$
declare _answer json = relay(a); _exited json = '[]';
begin
  if json_array_length(_answer->2) > 0 then
    select coalesce(json_agg(name), '[]') into _exited from relay_inboxes
      where name = any (array(select json_array_elements_text(_answer->2))) and seen > pg_postmaster_start_time()
        and listener is not null and not exists (select from pg_stat_get_activity(listener));
  end if;
  return json_build_array(_answer->0, _answer->1, _answer->2, _answer->3, _exited);
end $$;
`,
  operations: {
    relay: "case when a ? 'exits' then relay_with_exits(a) else relay(a) end",
  },
};
