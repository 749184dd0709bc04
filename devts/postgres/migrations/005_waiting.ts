/** The part of schema version 5 that keeps refused rows of the outbox from slowing the search for waiting ones. */
import type { Part } from "./part.ts";

/** Largest outbox that the migration indexes, in bytes. Transactions that add to it wait meanwhile. */
export const MAX_INDEXED = 2 ** 26;

const INDEX =
  "outbox_waiting on %I.outbox (cluster, queue, n) where error is null";

/** Runs with the schema as `search_path`. */
export const WAITING: Part = {
  sql: `
-- Every statement works without this index, and a transaction cannot build one concurrently. So a large outbox, or one
-- that long transactions hold through five attempts of the migration, is left to the administrator.
begin
  if to_regclass('outbox_waiting') is null and pg_relation_size('outbox') <= ${MAX_INDEXED} then
    execute format('create index ${INDEX}', current_schema);
  end if;
exception when lock_not_available then
  if _attempt < 5 then raise; end if;
end;
if to_regclass('outbox_waiting') is null then
  raise warning 'Cannot index the outbox, as it is large or in use. Until then, refused rows slow other calls. Run: %',
    format('create index concurrently ${INDEX}', current_schema);
end if;
`,
};
