/** The part of schema version 7 for what `once` publishes. `../../work/attempts/README.md` has the reason for each rule. */
import { listFunction, WAITING_NAMES } from "./002_backup.ts";
import { GUARDED } from "./002_sharing.ts";
import { ADDING } from "./005_adding.ts";
import { effectFunction, EFFECTS, HOUR, SOURCE } from "./005_effects.ts";
import { detachFunction } from "./006_features.ts";
import type { Part } from "./part.ts";

const TEXT = (name: string): string =>
  `convert_from(decode(a #>> '{items,${name}}', 'base64'), 'utf8')`;

const IS_MUTED = "coalesce(current_setting('devts.muted', true), '') = 'on'";

const CLAIM = `
    if a ? 'muted' then perform set_config('devts.muted', 'on', true); end if;`;

/** A job or a step has one receipt. The statement for a batch would take longer. */
const INSERT = `
    if cardinality(_ids) = 1 then
      insert into effects (id, hour, feature, subject)
        values (_ids[1], _hour, _feature, decode(((a->>'subjects')::text[])[1], 'hex')) on conflict (id) do nothing;
      if found then return concat('["', pg_current_xact_id(), '",[]]'); end if;
    end if;`;

const STORE = `
      -- Items can call any method. The functions that only add cannot forge such a row, as none sets "data" and "bytes".
      if a ? 'items' and not ${IS_MUTED} then
        insert into outbox (cluster, queue, id, data, bytes, options)
        values (${TEXT("cluster")},
          ${TEXT("queue")},
          ${TEXT("id")},
          'true', decode(a #>> '{items,bytes}', 'base64'), jsonb_build_object('receipt', _ids[1]));
      end if;`;

const EFFECT = { claim: CLAIM, insert: INSERT, store: STORE };

/**
 * Returns a function of an earlier version, changed to add no row in a rebuild. A trigger or a rule would make the upgrade
 * wait for each transaction that has added a job. `add_group_job` reads the number of its row from the sequence, so a
 * dropped row takes one too.
 */
function mutable(name: string, earlier: string): string {
  const start = earlier.indexOf(`create or replace function ${name}(`);
  return `${earlier.slice(start, earlier.indexOf("end $$;", start))}end $$;`
    .replace(
      /insert into outbox[^;]*;/,
      (insert) =>
        `if ${IS_MUTED} then perform nextval('versions'); else\n  ${insert}\n  end if;`,
    );
}

/** Returns the name of the feature to which the waiting rows with a name belong. Another queue may be named `x/once`. */
function featureOf(cluster: string, name: string): string {
  return `case when (select data is not null and bytes is not null from outbox own
      where own.cluster = ${cluster} and own.queue = ${name} and error is null order by n limit 1)
    then regexp_replace(${name}, '/once$', '') else ${name} end`;
}

const WAITING_FEATURES = `select distinct ${
  featureOf("a->>'cluster'", "waiting.queue")
} from (${WAITING_NAMES}) waiting`;

/** Runs with the schema as `search_path`. */
export const ITEMS: Part = {
  sql: `${effectFunction("create or replace", EFFECT)}
-- Returns the sources that have expired receipts, each with its feature.
create or replace function list_effects() returns json language plpgsql set enable_sort = off as $$
declare _source bytea = ''; _hour int; _feature int; _found json[] = '{}';
begin
  loop
    select ${SOURCE}, hour, feature into _source, _hour, _feature from effects
      where ${SOURCE} > _source order by 1, 2 limit 1;
    exit when not found;
    if _hour < ${HOUR} then
      _found = _found || json_build_array(encode(_source, 'hex'), _feature);
    end if;
  end loop;
  return to_json(_found);
end $$;

${listFunction("create or replace", WAITING_FEATURES)}

${detachFunction("create or replace", "in (_queue, _queue || '/once')")}

-- Adds the kind and the name of the feature to each result of "count_outbox".
create or replace function list_backlogs(a jsonb) returns json language plpgsql as $$ begin
  return (select coalesce(json_agg(one || jsonb_build_array(outbox_kind(one->>0, feature), feature) order by i), '[]')
    from jsonb_array_elements(count_outbox(a)::jsonb) with ordinality counted (one, i),
      lateral (select ${featureOf("one->>0", "one->>1")}) named (feature));
end $$;

${mutable("add_job", GUARDED)}

${mutable("add_encoded", ADDING.sql)}

${mutable("publish", EFFECTS.sql)}
`,
};
