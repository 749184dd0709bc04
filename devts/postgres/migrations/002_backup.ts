/** The part of schema version 2 for backups. */
import type { Part } from "./part.ts";

/** Selects the names for which rows wait in the outbox. */
export const WAITING_NAMES =
  "select distinct queue from outbox where cluster = a->>'cluster' and error is null";

/** Returns the function that lists the features. `queues` selects those with rows in the outbox. */
export function listFunction(create: string, queues: string): string {
  return `${create} function list_features(a jsonb) returns json language plpgsql as $$
declare _prefix text = a->>'prefix';
begin
  return json_build_array(
    array(
      select substr(feature, length(_prefix) + 1) from (select distinct feature from fences) fenced
        where starts_with(feature, _prefix)
          and exists (select from keys where feature = fenced.feature and (size > 0 or due > 0))
      union
      select substr(feature, length(_prefix) + 1) from register_floors listed
        where starts_with(feature, _prefix) and exists (select from registers where feature = listed.feature
          and value is not null and left(key, 2) in ('j/', 'v/') and not starts_with(key, 'v/objects/'))),
    array(${queues}));
end $$;`;
}

/** Runs with the schema as `search_path`. */
export const BACKUP: Part = {
  sql: `
-- Returns the features of a cluster that have data, whether or not a server with them runs. A backup needs them all.
${listFunction("create", WAITING_NAMES)}
`,
  operations: { "list_features": "list_features(a)" },
};
