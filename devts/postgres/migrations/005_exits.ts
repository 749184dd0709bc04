/** The part of schema version 5 that tells a process that has exited from one that is silent. */
import { marked } from "./005_commits.ts";
import type { Part } from "./part.ts";

/** Runs with the schema as `search_path`. */
export const EXITS: Part = {
  sql: `
-- One row for each run of a server until it leaves. "backend" is the process of the database that has had its last
-- heartbeat. A row stays while that lives, as the server may continue.
create unlogged table runs (
  cluster text, run text, id text not null, addresses jsonb not null, instance text not null, backend int not null,
  seen timestamptz not null, primary key (cluster, run)) with (fillfactor = 20);

-- Adds to the result of "beat_with_inbox" [id, run, addresses, age, whether it is connected] of each run.
create function beat_with_runs(a jsonb) returns json language plpgsql as $$
declare
  _answer json = beat_with_inbox(a); _cluster text = a->>'cluster';
  _instance text = extract(epoch from pg_postmaster_start_time()) || ' ' || current_database();
begin
  insert into runs values (_cluster, a->>'run', a->>'id', a->'addresses', _instance, pg_backend_pid(), clock_timestamp())
    on conflict (cluster, run) do update
    set addresses = excluded.addresses, instance = _instance, backend = excluded.backend, seen = excluded.seen;
  delete from runs where ctid = any (array(
    select ctid from runs where cluster = _cluster and case
      when seen between now() - interval '1 minute' and now() + interval '1 minute' then false
      else instance <> _instance or seen < now() - interval '1 day' or not exists (select from pg_stat_get_activity(backend)) end
    for update skip locked));
  return json_build_array(_answer->0, _answer->1, _answer->2, array(
    select json_build_array(id, run, addresses, abs(1000 * extract(epoch from clock_timestamp() - seen)),
        backend = pg_backend_pid() or exists (select from pg_stat_get_activity(backend)))
      from runs where cluster = _cluster and instance = _instance));
end $$;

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
  before: `
  if op = 'leave' then delete from runs where cluster = a->>'cluster' and run = a->>'run'; end if;
`,
  operations: {
    "beat_with_inbox": `case when a ? 'runs' then ${
      marked("beat_with_runs(a)")
    } else beat_with_inbox(a) end`,
    relay: "case when a ? 'exits' then relay_with_exits(a) else relay(a) end",
  },
};
