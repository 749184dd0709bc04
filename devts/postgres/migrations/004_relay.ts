/** The part of schema version 4 for the relay and for commands. `relay/README.md` explains the protocol. */
import type { Part } from "./part.ts";

const TABLES = `
-- One row for each process that can be reached through the database. "listener" is the process of the database
-- that listens for it. Both tables are unlogged: a crash or a failover empties them, and only breaks connections.
create unlogged table relay_inboxes (
  name text primary key, cluster text not null, id text not null, listener int, seen timestamptz not null)
  with (fillfactor = 20);
create unlogged table relay_packets (
  inbox text, sender text, n bigint, bytes bytea not null, primary key (inbox, sender, n));
alter table relay_packets alter bytes set storage external;
`;

const FUNCTIONS = `
-- A process renews its inbox each second. If its listener is gone too, it has most likely been killed.
create function is_live(inbox relay_inboxes) returns boolean language plpgsql as $$
declare _age float8 = abs(extract(epoch from clock_timestamp() - inbox.seen));
begin
  if _age < 1.25 or inbox.listener is null then return _age < 4; end if;
  return _age < 4 and exists (select from pg_stat_get_activity(inbox.listener));
end $$;

-- Returns true if the inbox was missing or overdue.
create function renew_inbox(a jsonb) returns boolean language plpgsql as $$ begin
  update relay_inboxes set listener = (a->>'listener')::int, seen = clock_timestamp()
    where name = a->>'inbox' and abs(extract(epoch from clock_timestamp() - seen)) < 2;
  if found then return false; end if;
  insert into relay_inboxes values (a->>'inbox', a->>'cluster', a->>'id', (a->>'listener')::int, clock_timestamp())
    on conflict (name) do update set listener = excluded.listener, seen = excluded.seen;
  return true;
end $$;

-- Returns [the packets as [sender, n, bytes], whether there may be more, the peers that are gone, whether the inbox was overdue].
create function relay(a jsonb) returns json language plpgsql as $$
declare _inbox text = a->>'inbox'; _item jsonb; _gone json = '[]'; _was_overdue boolean = false;
  _packet record; _packets json[] = '{}'; _size int = 0;
begin
  set local synchronous_commit = off;
  for i in 0..jsonb_array_length(a->'taken') - 1 loop
    _item = a->'taken'->i;
    delete from relay_packets where inbox = _inbox and sender = _item->>0 and n = (_item->>1)::bigint;
  end loop;
  for i in 0..jsonb_array_length(a->'send') - 1 loop
    _item = a->'send'->i;
    insert into relay_packets values (_item->>0, _inbox, (a->>'n')::bigint, decode(_item->>1, 'base64')) on conflict do nothing;
    perform pg_notify('devts ' || name,
        case when octet_length(_item->>1) <= 2000 then concat_ws(' ', _inbox, a->>'n', _item->>1) else '' end)
      from relay_inboxes where name = _item->>0 and listener is not null;
  end loop;
  if a ? 'peers' then
    _was_overdue = renew_inbox(a);
    -- Before the packets are read, so that they include the last ones of these peers.
    select coalesce(json_agg(peer), '[]') into _gone from jsonb_array_elements_text(a->'peers') peer
      where not exists (select from relay_inboxes other where name = peer and is_live(other));
    if a->'probe' = 'true' then perform pg_notify('devts ' || _inbox, 'probe'); end if;
  end if;
  -- Senders take turns, up to 2 MB.
  for _packet in select sender, n, bytes from relay_packets where inbox = _inbox
    order by hashtext(sender || (a->>'n')), sender, n
  loop
    exit when _size >= 2e6;
    _size = _size + length(_packet.bytes);
    _packets = _packets || json_build_array(_packet.sender, _packet.n, encode(_packet.bytes, 'base64'));
  end loop;
  return json_build_array(_packets, _size >= 2e6, _gone, _was_overdue);
end $$;

-- A heartbeat. For a server whose inbox is asleep, it also renews that, and returns whether packets wait there.
create function beat_with_inbox(a jsonb) returns json language plpgsql as $$
declare _answer json = beat(a);
begin
  if a ? 'inbox' then perform renew_inbox(a); end if;
  return json_build_array(_answer->0, _answer->1, exists (select from relay_packets where inbox = a->>'inbox'));
end $$;

create function sweep_relay() returns json language plpgsql as $$
declare _kept relay_packets[]; _size bigint = pg_total_relation_size('relay_packets');
begin
  set local synchronous_commit = off;
  -- Others wait behind this statement while it waits.
  set local lock_timeout = 50;
  -- Vacuum comes once a minute, and not at all during a long transaction. Only "read committed" sees all rows.
  if _size > 1e6 and current_setting('transaction_isolation') = 'read committed' then begin
    lock table relay_packets;
    _kept = array(select packet from relay_packets packet);
    truncate relay_packets;
    insert into relay_packets select * from unnest(_kept);
  exception when lock_not_available then null;
  end; end if;
  delete from relay_packets where not exists (select from relay_inboxes own where name = inbox and is_live(own));
  delete from relay_inboxes where seen not between now() - interval '1 minute' and now() + interval '1 minute';
  return 'null';
exception when lock_not_available then return 'null';
end $$;

create function remove_inbox(a jsonb) returns json language sql as $$
  set local synchronous_commit = off;
  delete from relay_inboxes where name = a->>'inbox';
  delete from relay_packets where inbox = a->>'inbox';
  select 'null'::json $$;

-- Returns [[cluster, id, addresses] of each running server, [cluster, id, inbox] of each open inbox, the
-- clusters that have data].
create function list_servers() returns json language sql as $$
  select json_build_array(
    array(select json_build_array(cluster, id, addresses) from members
      where abs(extract(epoch from clock_timestamp() - seen)) < 4
        and instance = extract(epoch from pg_postmaster_start_time()) || ' ' || current_database() order by seen desc),
    array(select json_build_array(cluster, id, name) from relay_inboxes own where is_live(own)),
    array(select distinct split_part(feature, '/', 1) from fences)) $$;
`;

/** Runs with the schema as `search_path`. */
export const RELAY: Part = {
  sql: TABLES + FUNCTIONS,
  operations: {
    relay: "relay(a)",
    "beat_with_inbox": "beat_with_inbox(a)",
    "find_inbox": `json_build_array((select name from relay_inboxes
      where cluster = a->>'cluster' and id = a->>'id' order by seen desc limit 1))`,
    "sweep_relay": "sweep_relay()",
    "remove_inbox": "remove_inbox(a)",
    "list_servers": "list_servers()",
  },
};
