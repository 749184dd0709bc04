/**
 * The view that shows the `group` of a job. A further column of `jobs` would break `insert ... select *`. No migration
 * creates it, as `pg_restore --clean` fails in a schema with an object that its dump lacks.
 */
import { IN_OUTBOX, QUEUES, storedJobs } from "./migrations/003_jobs.ts";

/** Puts a column first in a query. */
function withGroup(query: string, group: string): string {
  return query.replace("select ", `select ${group} as "group", `);
}

const STORED = storedJobs(
  `${QUEUES} and slot >= 'djob/' and slot < 'djob0' and job->>'group' <> ''`,
  QUEUES,
);

/** Statements of PL/pgSQL that create the view unless it exists. They run with the schema as `search_path`. */
export const GROUP_VIEW: string = `
if to_regclass('group_jobs') is null then
-- The rows of "jobs" that have a group. No such job is packed.
create view group_jobs as${withGroup(STORED, "job->>'group'")}
  union all${
    withGroup(IN_OUTBOX, "options->>'group'")
  } where options->>'group' <> '';

-- Default privileges must not show jobs to a role that cannot read "jobs".
declare _reader name;
begin
  for _reader in select distinct case grantee when 0 then 'public' else pg_get_userbyid(grantee) end
    from pg_class, aclexplode(relacl) where oid = 'group_jobs'::regclass and grantee <> relowner
  loop
    continue when has_table_privilege(_reader, 'jobs', 'select');
    execute format('revoke all on group_jobs from %I', _reader);
  end loop;
end;
end if;
`;
