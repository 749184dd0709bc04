/** The part of schema version 5 for the logs of objects. They are ordinary rows, so only a refusal changes. */
import type { Part } from "./part.ts";

/** Runs with the schema as `search_path`. */
export const LOGS: Part = {
  sql: `
-- As "bounded_page". Now a key with a log can exceed 1 GiB, too, and a server of 0.5.0 would load it whole.
create function whole_page(a jsonb) returns json language plpgsql as $$ begin
  if (select size > 1073741824 from keys where id = key_id(a->>'feature', a->>'key')) then
    raise program_limit_exceeded using message = format(
      'a key of %s takes more than 1 GiB, which this server cannot load. Upgrade devts on it; if the key has a log, its class must extend LogObject',
      a->>'feature');
  end if;
  return page(a);
end $$;
`,
  operations: { page: "whole_page(a)" },
};
