/** The part of schema version 5 that lets refused rows of the outbox wait again. */
import { grantToServers, type Part, REFUSE_IF_RENAMED } from "./part.ts";

/** The function that does so, with its signature. */
export const RETRYING_FUNCTION = "retry_refused(text, text, text)";

/** Runs with the schema as `search_path`. */
export const RETRIES: Part = {
  sql: `
-- Offers the refused rows of a queue, a topic or a workflow again, or those with an id. Returns their number.
create function retry_refused(cluster text, name text, id text = null) returns int language plpgsql security definer
set search_path from current as $$
declare _count int;
begin
  ${REFUSE_IF_RENAMED}
  update outbox set error = null where outbox.cluster = retry_refused.cluster and queue = retry_refused.name
    and error is not null and (retry_refused.id is null or outbox.id = retry_refused.id);
  get diagnostics _count = row_count;
  return _count;
end $$;

${grantToServers(RETRYING_FUNCTION)}
`,
};
