/** The part of schema version 5 that limits a role without the right to `call` to adding well-formed rows. */
import { type Part, REFUSE_IF_RENAMED } from "./part.ts";

/** The function whose `EXECUTE` lets a role without `call` replace jobs. */
export const REPLACING_FUNCTION = "replace_jobs()";

/** Runs with the schema as `search_path`. */
export const ADDING: Part = {
  sql: `
-- Only stands for a right: a role that may execute it may add jobs with "replace".
create function ${REPLACING_FUNCTION} returns void language plpgsql as $$ begin end $$;

-- The function of version 2 with checks. It keeps its name and its grants, so that no caller can avoid them.
create or replace function add_encoded(args text) returns text language plpgsql security definer
set search_path from current as $$
declare
  a jsonb = args; _is_malformed boolean; _replaces boolean;
  -- Here, current_user is the owner of the function.
  _caller name = coalesce(nullif(current_setting('role'), 'none'), session_user);
begin
  ${REFUSE_IF_RENAMED}
  -- devts stays far below these lengths, except for the trace, which it cuts to this one.
  select bool_or(jsonb_typeof(one->'options') is distinct from 'object' or length(one #>> '{options,trace}') > 1000
      or octet_length(one->>'id') + octet_length(one->>'options') > 8000),
    bool_or(one #> '{options,replace}' = 'true')
    into _is_malformed, _replaces from jsonb_array_elements(a->'rows') one;
  if _is_malformed then
    raise invalid_parameter_value using message =
      'Cannot add the row: its options are no object, or it has too long an id or option. Call add_job() or publish()';
  end if;
  if _replaces and not has_function_privilege(_caller, 'call(text, text)', 'execute')
    and not has_function_privilege(_caller, '${REPLACING_FUNCTION}', 'execute')
  then
    raise insufficient_privilege using message = format(
      'Cannot replace a job: the role %1$I may only add. To let it replace any job, run: grant execute on function %2$I.${REPLACING_FUNCTION} to %1$I',
      _caller, current_schema);
  end if;
  insert into outbox (cluster, queue, id, bytes, options)
    select a->>'cluster', a->>'queue', one->>'id', decode(one->>'bytes', 'base64'), one->'options'
    from jsonb_array_elements(a->'rows') with ordinality given (one, i) order by i;
  return pg_current_xact_id()::text;
end $$;

-- Applications of 0.5.0 may replace their own jobs with such a role, and a job does not record who has added it. So
-- these roles keep the right until "devts schema --adding-role" names them. "_version" is that before the upgrade.
declare _role text;
begin
  for _role in select grantee::regrole::text from pg_proc, aclexplode(proacl)
    where _version = 4 and oid = 'add_encoded(text)'::regprocedure and grantee not in (0, proowner)
  loop
    execute 'grant execute on function ${REPLACING_FUNCTION} to ' || _role;
  end loop;
end;
`,
};
