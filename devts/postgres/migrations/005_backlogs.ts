/** The part of schema version 5 that tells whether rows in the outbox are for a queue, a topic or a workflow. */
import type { Part } from "./part.ts";

/** Runs with the schema as `search_path`. */
export const BACKLOGS: Part = {
  sql: `
-- Returns the kind of feature for which the rows with a name wait. Messages and starts of runs are marked. A row of
-- "add_job" is not, and starts a run if a workflow has that name.
create function outbox_kind(_cluster text, _name text) returns text language plpgsql
set enable_sort = off set enable_bitmapscan = off as $$
declare
  _feature text = replace(replace(_cluster, '%', '%25'), '/', '%2F') || '/' || _name;
  _options jsonb = (select options from outbox where cluster = _cluster and queue = _name order by n limit 1);
begin
  return case
    when exists (select from fences where feature = _feature || '/jobs') and not _options ?| '{message,nonce}' then 'queue'
    when _options ? 'message' then 'topic'
    when _options ? 'nonce' or exists (select from fences where feature = _feature || '/workflow') then 'workflow'
    when exists (select from fences where feature = _feature || '/topic') then 'topic'
    else 'queue' end;
end $$;

-- Adds the kind to each result of "count_outbox".
create function list_backlogs(a jsonb) returns json language plpgsql as $$ begin
  return (select coalesce(json_agg(one || to_jsonb(outbox_kind(one->>0, one->>1)) order by i), '[]')
    from jsonb_array_elements(count_outbox(a)::jsonb) with ordinality counted (one, i));
end $$;
`,
  operations: { "list_backlogs": "list_backlogs(a)" },
};
