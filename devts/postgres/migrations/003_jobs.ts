/** The part of schema version 3 for people who query queues of millions. To decode a job takes long in SQL. */
import type { Part } from "./part.ts";

/** Returns the query of the stored jobs that meet a condition. It decodes only those whose data is needed. */
export function storedJobs(
  condition: string,
  workers: string,
  source =
    "rows on rows.id = keys.id, lateral (select decoded(value) as job offset 0) stored",
): string {
  return `
  select split_part(feature, '/', 1) as cluster, left(substr(feature, strpos(feature, '/') + 1), -5) as queue,
    substr(coalesce(long_name, slot), 6) as id,
    case when (keys.id, substr(coalesce(long_name, slot), 6)) in (
        select keys.id, held #>> '{}' from keys join rows on rows.id = keys.id,
          jsonb_array_elements(case when starts_with(slot, 'dworker/') then decoded(rows.value) end) held
        where ${workers} and slot >= 'dworker/' and slot < 'dworker0' and jsonb_typeof(held) = 'string') then 'running'
      when job->>'state' = 'failed' and job->>'error' = 'It was cancelled' then 'cancelled' else job->>'state' end as state,
    decoded(decode(job->>'data', 'base64')) as data, decoded(decode(job->>'result', 'base64')) as result,
    nullif(job->>'error', '') as error, (job->'attempts')::int as attempts, nullif(job->>'key', '') as key,
    to_timestamp((job->'added')::float8 / 1000) as added, to_timestamp(nullif((job->'due')::float8, 0) / 1000) as due,
    to_timestamp(nullif((job->'ended')::float8, 0) / 1000) as ended
  from keys join ${source}
  where ${condition}`;
}

export const IN_OUTBOX = `
  select outbox.cluster, outbox.queue, outbox.id, case when error is null then 'outbox' else 'refused' end,
    coalesce(data, decoded(bytes)), null, error, 0, nullif(options->>'key', ''), added, null, null from outbox`;

export const QUEUES = "keys.key = 'queue' and feature like '%/jobs'";

/** Runs with the schema as `search_path`. */
export const JOBS: Part = {
  sql: `
-- The same rows as in version 1, which decoded all jobs before it returned the first.
create or replace view jobs as${
  storedJobs(`${QUEUES} and slot >= 'djob/' and slot < 'djob0'`, QUEUES)
}
  union all${IN_OUTBOX};

-- Returns the rows of the view "jobs" with an id, by an index.
create function find_job(cluster text, queue text, id text) returns setof jobs language plpgsql stable security definer
set search_path from current set enable_seqscan = off set jit = off as $$
declare
  _key uuid = key_id(replace(replace(cluster, '%', '%25'), '/', '%2F') || '/' || queue || '/jobs', 'queue');
  _slot text = slot_of('djob/' || replace(id, chr(1), chr(1) || chr(3))); _bytes bytea = convert_to(id, 'UTF8');
begin
  return query${
    storedJobs(
      "keys.id = _key and slot = _slot",
      "keys.id = _key and position(_bytes in rows.value) > 0",
    )
  }
  union all${IN_OUTBOX}
  where outbox.cluster = find_job.cluster and outbox.queue = find_job.queue and outbox.id = find_job.id;
end $$;
`,
};
