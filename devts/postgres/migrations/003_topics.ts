/** The part of schema version 3 for topics. Their messages wait in the table `outbox`, as jobs do. */
import { ADDING_FUNCTIONS } from "./002_outbox.ts";
import { type Part, REFUSE_IF_RENAMED } from "./part.ts";

/** The functions with which applications publish, with their signatures. */
export const PUBLISHING_FUNCTIONS: readonly string[] = [
  "publish(text, text, jsonb, text, text)",
  "publish(varchar, text, json, text, text)",
];

/** Runs with the schema as `search_path`. */
export const TOPICS: Part = {
  sql: `
-- For applications in any language, in their own transactions.
create function publish(cluster text, topic text, data jsonb, key text = null, id text = null)
returns void language plpgsql security definer set search_path from current as $$
declare _fault text = case
  when coalesce(cluster, '') = '' or coalesce(topic, '') = '' then 'name its cluster and its topic'
  when length(id) not between 1 and 100 then 'its id must have 1 to 100 characters'
  when length(key) > 100 then 'its key must have at most 100 characters'
  when octet_length(data::text) > 500000 then 'its data must have at most 500,000 bytes' end;
begin
  ${REFUSE_IF_RENAMED}
  if _fault is not null then
    raise invalid_parameter_value using message = 'Cannot publish the message: ' || _fault;
  end if;
  insert into outbox (cluster, queue, id, data, options) values (cluster, topic, coalesce(id, ''),
    coalesce(data, 'null'), jsonb_build_object('message', 1, 'key', coalesce(key, '')));
end $$;

-- "cluster" is no text, which is the preferred type. So data without a type means the other function.
create function publish(cluster varchar, topic text, data json, key text = null, id text = null)
returns void language plpgsql security definer set search_path from current as $$ begin
  ${REFUSE_IF_RENAMED}
  perform publish(cluster::text, topic, data::jsonb, key, id);
end $$;

-- Roles that can add jobs can also publish.
declare _role text;
begin
  for _role in select distinct grantee::regrole::text from pg_proc, aclexplode(proacl)
    where oid in ('call(text, text)'::regprocedure, '${
      ADDING_FUNCTIONS[0]
    }'::regprocedure) and grantee <> 0
  loop
    execute 'grant execute on function ${
      PUBLISHING_FUNCTIONS.join(", ")
    } to ' || _role;
  end loop;
end;
`,
};
