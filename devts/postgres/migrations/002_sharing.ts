/** The part of schema version 2 for a database that others use too. */
import { ADD_JOB } from "./001_functions.ts";
import { type Part, REFUSE_IF_RENAMED } from "./part.ts";

/** The function of version 1 with one more check. It keeps its grants. */
export const GUARDED: string = ADD_JOB.replace(
  "create function",
  "create or replace function",
)
  .replace("\nbegin\n", () => `\nbegin${REFUSE_IF_RENAMED}`);

const VIEWS = `
-- A view calls functions with the rights of its reader. This one only converts its argument.
alter function decoded(bytea) security definer;
grant execute on function decoded(bytea) to public;
`;

const VERSIONS = `
-- Returns [version, the oldest version that can use it]. Restores what emptied tables and a dump without data lack.
create function schema_versions() returns json language plpgsql as $$ begin
  if not exists (select from migrations where version = 1) then
    insert into migrations values (1, 1), (2, 1) on conflict do nothing;
    if found then perform setval('versions', greatest(nextval('versions'), (extract(epoch from clock_timestamp()) * 1e6)::bigint)); end if;
  end if;
  return (select json_build_array(max(version), max(coalesce(usable_since, version))) from migrations);
end $$;
`;

const ADMISSIONS = `
-- One row for each running server, from before its first heartbeat. "proofs" show others whether they share a
-- secret with it, and are null if it owns no keys. "ticket" is random, and their salt.
create table admissions (
  cluster text, ticket text, run text, id text not null, proofs jsonb, seen timestamptz not null,
  primary key (cluster, ticket)) with (fillfactor = 20);

create function record_admission(a jsonb) returns void language plpgsql as $$ begin
  insert into admissions values (a->>'cluster', a #>> '{admission,ticket}', a->>'run', a->>'id',
      nullif(a #> '{admission,proofs}', 'null'), clock_timestamp())
    on conflict (cluster, ticket) do update set run = excluded.run, proofs = excluded.proofs, seen = excluded.seen;
end $$;

-- Admits a server and returns null if it has judged all others ("judged" has their tickets, or is true). Otherwise,
-- returns [ticket, id, proofs, addresses, time of the last heartbeat, its age] for each. Servers of schema version 1
-- have no proofs, and their run as the ticket.
create function admit(a jsonb) returns json language plpgsql as $$
declare _cluster text = a->>'cluster'; _others json; _are_judged boolean;
begin
  -- Of two servers that start together, the second sees the first.
  perform pg_advisory_xact_lock(hashtext('devts admit ' || current_schema || ' ' || _cluster));
  select json_agg(json_build_array(ticket, id, proofs, coalesce(addresses, '[]'), extract(epoch from seen),
        abs(1000 * extract(epoch from clock_timestamp() - seen)))),
      bool_and(a->'judged' = 'true' or a->'judged' ? ticket)
    into _others, _are_judged from (
      select coalesce(own.ticket, run) as ticket, coalesce(own.id, member.id) as id, proofs, addresses,
        coalesce(own.seen, member.seen) as seen
      from (select * from admissions where cluster = _cluster) own
        full join (select * from members where cluster = _cluster) member using (run)
      where own.ticket is null or proofs is not null and own.ticket <> a #>> '{admission,ticket}') other;
  if not _are_judged then return _others; end if;
  delete from admissions where ctid = any (array(
    select ctid from admissions where cluster = _cluster and seen not between now() - interval '4 s' and now() + interval '1 minute'
    for update skip locked));
  perform record_admission(a);
  return 'null';
end $$;
`;

/** Runs with the schema as `search_path`. */
export const SHARING: Part = {
  sql: GUARDED + VIEWS + VERSIONS + ADMISSIONS,
  before: `
  if op <> 'admit' and a ? 'admission' then perform record_admission(a);
  elsif op = 'leave' then delete from admissions where cluster = a->>'cluster' and run = a->>'run';
  end if;
`,
  operations: { version: "schema_versions()", admit: "admit(a)" },
};
