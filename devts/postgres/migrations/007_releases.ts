/**
 * The part of schema version 7 that keeps servers of earlier versions out. They check the version only when they start,
 * so one that was paused, or that started during the migration, would go on.
 */
import type { Part } from "./part.ts";

/** The operation with which a server attaches. No earlier schema has it, so a server cannot use a restored one either. */
export const ATTACH = "enter";

/** Runs with the schema as `search_path`. */
export const RELEASES: Part = {
  sql: `
-- Voids all stamps, as a restart does. A restored row has no valid stamps, and must stay recognizable.
update instance set started = null where xid = xmin::text;
if found then update instance set xid = xmin::text; end if;
`,
  before: `
  -- An "attach" that has waited for the migration still gets a valid stamp.
  if op = 'attach' or a ? 'stamp' and not a ? 'schema' then
    raise feature_not_supported using message = 'a newer devts has upgraded the schema. Stop this server, and upgrade devts';
  end if;
`,
  operations: { [ATTACH]: "attach(with_effects(a))" },
};
