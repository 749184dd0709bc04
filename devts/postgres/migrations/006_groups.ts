/** The part of schema version 6 that lets SQL pass the `group` of a job. An overload would make calls of `add_job` ambiguous. */
import { ADDING_FUNCTIONS } from "./002_outbox.ts";
import { type Part, REFUSE_IF_RENAMED } from "./part.ts";

/** The function with its signature. */
export const GROUPING_FUNCTION =
  "add_group_job(text, text, text, jsonb, text, float8, float8, text, int)";

/** Runs with the schema as `search_path`. */
export const GROUPS: Part = {
  sql: `
-- As "add_job", for a queue with "fair".
create function add_group_job(cluster text, queue text, "group" text, data jsonb, id text = null, delay float8 = null,
  priority float8 = null, key text = null, attempts int = null)
returns text language plpgsql security definer set search_path from current set enable_seqscan = off as $$
declare _n bigint;
begin
  ${REFUSE_IF_RENAMED}
  if length("group") > 100 then
    raise invalid_parameter_value using message = 'Cannot add the job: its group must have at most 100 characters';
  end if;
  id = add_job(cluster, queue, data, id, delay, priority, key, attempts);
  _n = currval('versions');
  update outbox set options = options || jsonb_strip_nulls(jsonb_build_object('group', "group"))
    where (outbox.cluster, outbox.queue, n) = (add_group_job.cluster, add_group_job.queue, _n);
  return id;
end $$;

-- Roles that can add jobs can use it.
declare _role text;
begin
  for _role in select grantee::regrole::text from pg_proc, aclexplode(proacl)
    where oid = '${ADDING_FUNCTIONS[0]}'::regprocedure and grantee <> 0
  loop
    execute 'grant execute on function ${GROUPING_FUNCTION} to ' || _role;
  end loop;
end;
`,
};
