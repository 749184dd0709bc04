/** The part of schema version 6 with a typed form of the most frequent statements: see `shortcuts.ts`. */
import { grantToServers, type Part } from "./part.ts";

/** Servers call it directly. */
export const SHORTCUT_FUNCTION = "shortcut(text, text, text[])";

/** Runs with the schema as `search_path`. */
export const SHORTCUTS: Part = {
  sql: String.raw`
create type statement_stamp as (instance bigint, run text, lane text, n bigint, last bigint);
-- "slots", "bytes" (in base64) and "deleted" are lists. They have a separator, as arrays take longer to parse.
create type key_change as (feature text, holder text, turn int, part int, key text, epoch bigint, n bigint,
  from_epoch bigint, from_n bigint, size bigint, due float8, slots text, bytes text, deleted text);

-- Runs the usual case of "look_outbox", of "write", and of "many" with only writes. It returns JSON: null if it declines.
-- A commit returns the mark, or true if there is none. PL/pgSQL prepares each expression again in each transaction,
-- so this has as few as possible.
create function shortcut(op text, stamp text, variadic args text[]) returns text language plpgsql security definer
set search_path from current set enable_seqscan = off set enable_sort = off set jit = off
set plan_cache_mode = force_generic_plan set lock_timeout = 4000 as $$
declare _stamp statement_stamp = stamp::statement_stamp; _change key_change; _text text; _id uuid; _mark uuid; _last bigint;
begin
  -- The checks of "call" and "check_stamp". The name is only qualified if the schema was renamed.
  get diagnostics _text = pg_context;
  if _text like '%.shortcut(%' or pg_is_in_recovery()
    -- Scripts that take "call" from a role may not know this function.
    or not has_function_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user), 'call(text, text)'::regprocedure, 'execute')
  then return 'null'; end if;
  perform from instance where number = _stamp.instance and started = pg_postmaster_start_time() and xid = xmin::text
    and database = (select oid from pg_database where datname = current_database())
    and number <= pg_sequence_last_value('versions');
  if not found then return 'null'; end if;

  if op = 'look_outbox' then
    select n into _last from outbox where cluster = args[1] and queue = args[2] and error is null order by n desc limit 1;
    if not found then return '[null,[]]'; end if;
    return concat('[', _last, ',[]]');
  end if;

  -- Each argument is a change. Those before one that is declined are committed, and "write" then skips them.
  if current_setting('synchronous_commit') = 'off' then set local synchronous_commit = on; end if;
  update receipts set n = _stamp.n, at = now() where run = _stamp.run and lane = _stamp.lane and n = _stamp.last;
  if not found then return 'null'; end if;
  foreach _text in array args loop
    _change = _text::key_change;
    perform from fences where feature = _change.feature and part = _change.part
      and epoch = _change.epoch and holder = _change.holder and turn = _change.turn for no key update;
    if not found then return 'null'; end if;
    _id = key_id(_change.feature, _change.key);
    update keys set epoch = _change.epoch, n = _change.n, size = _change.size, due = _change.due
      where id = _id and epoch = _change.from_epoch and n = _change.from_n;
    if not found then return 'null'; end if;
    insert into rows select _id, unnest(string_to_array(_change.slots, E'\x01,')), null,
        decode(unnest(string_to_array(_change.bytes, ',')), 'base64')
      on conflict (id, slot) do update set value = excluded.value;
    if _change.deleted <> '' then
      -- With "slot = any", a plan could read all rows of the key.
      delete from rows where ctid = any (array(select (select ctid from rows where id = _id and slot = name)
        from unnest(string_to_array(_change.deleted, E'\x01,')) name));
    end if;
  end loop;
  select mark into _mark from mark where one;
  if not found then return 'true'; end if;
  return concat('"', _mark, '"');
end $$;
${grantToServers(SHORTCUT_FUNCTION)}
`,
};
