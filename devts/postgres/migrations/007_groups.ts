/** Schema version 7 shows the `group` of a job. A further column of `jobs` would break `insert ... select *`. */
import { IN_OUTBOX, QUEUES, storedJobs } from "./003_jobs.ts";
import type { Part } from "./part.ts";

/** Puts a column first in a query. */
function withGroup(query: string, group: string): string {
  return query.replace("select ", `select ${group} as "group", `);
}

const STORED = storedJobs(
  `${QUEUES} and slot >= 'djob/' and slot < 'djob0' and job->>'group' <> ''`,
  QUEUES,
);

/** Runs with the schema as `search_path`. */
export const GROUP_VIEW: Part = {
  sql: `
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
`,
};
