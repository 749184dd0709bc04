/** The part of schema version 6 for times in which an old snapshot keeps PostgreSQL from removing dead rows. */
import { OTHER_INSTANCE } from "./002_instances.ts";
import type { Part } from "./part.ts";

/** Runs with the schema as `search_path`. */
export const OLD_SNAPSHOTS: Part = {
  sql: `
-- The function of version 2, which now lets a lane move to a new row.
create or replace function check_stamp(op text, s jsonb) returns void language plpgsql as $$
declare _run text = s->>'run'; _lane text = s #>> '{receipt,lane}'; _n bigint = s #>> '{receipt,n}';
  _last bigint = s #>> '{receipt,last}';
begin
  perform from instance where one and number = (s->>'instance')::bigint and started = pg_postmaster_start_time()
    and xid = xmin::text and database = (select oid from pg_database where datname = current_database())
    and number <= (select last_value from versions);
  if found and _lane is not null then
    -- A commit that waits for a standby outlives its client. Retries must not pile up behind it.
    set local lock_timeout = '4s';
    update receipts set n = greatest(n, _n), at = now() where run = _run and lane = _lane and n >= _last;
    if not found and _last = 0 then
      delete from receipts where run = _run and lane = s #>> '{receipt,obsolete}';
      insert into receipts select _run, _lane, _n, now()
        where s #> '{receipt,previous}' is null or exists (select from receipts
          where run = _run and lane = s #>> '{receipt,previous,lane}' and n >= (s #>> '{receipt,previous,last}')::bigint)
        on conflict (run, lane) do update set n = greatest(receipts.n, _n);
    end if;
  end if;
  if not found then raise sqlstate '${OTHER_INSTANCE}' using message = 'it is another instance of the database'; end if;
  if op = 'leave' then delete from receipts where run = _run; end if;
end $$;

-- Returns [holder, its oldest transaction id, the number of later transactions] for the oldest snapshot, or null.
-- Every role may read these columns. Other snapshots name the id of an open transaction too, so that one comes first.
create function oldest_snapshot() returns json language plpgsql as $$ begin
  return coalesce((select json_build_array(holder, horizon::text, age(horizon)) from (
      select format('process %s (role %s, application %s)', pid, to_json(usename), to_json(application_name)), horizon, rank
        from pg_stat_activity, lateral (values (backend_xid, 0), (backend_xmin, 1)) held (horizon, rank)
        where (rank = 0 or coalesce(datname = current_database(), true)) and usename is not null
          and pid <> pg_backend_pid() and pid not in (select pid from pg_stat_progress_vacuum)
      union all select format('prepared transaction %s', to_json(gid)), transaction, 0 from pg_prepared_xacts
      union all select format('replication slot %s', to_json(slot_name)), xmin, 1 from pg_replication_slots
    ) holders (holder, horizon, rank) where horizon is not null order by age(horizon) desc, rank, holder limit 1), 'null');
end $$;
`,
  operations: { "oldest_snapshot": "oldest_snapshot()" },
};
