/** The tables of schema version 1. */

/** Runs with the schema as `search_path`. A `feature` is `CLUSTER/NAME`. */
export const TABLES: string = `
-- One row for each running server.
create table members (
  cluster text, run text, id text not null, addresses jsonb not null,
  instance text not null, seen timestamptz not null,
  primary key (cluster, run)) with (fillfactor = 20);

-- Fencing tokens, and numbers of the outbox. They begin at the time in microseconds, and so above those of the
-- storage from which data was moved here.
create sequence versions;
perform setval('versions', (extract(epoch from now()) * 1e6)::bigint);
-- Locks, values and the tables of owners.
create table registers (
  feature text, key text collate "C", value bytea, version bigint not null,
  primary key (feature, key));
-- No register without a row has changed since "version".
create table register_floors (feature text primary key, version bigint not null);

-- Who may write a partition. "turn" rises when the holder abandons a statement.
create table fences (
  feature text, part int, epoch bigint not null, holder text not null, turn int not null,
  primary key (feature, part));
-- A key can exceed an index entry, so "id" is a hash. "due" is the alarm, or -1 if the key is deleted.
create table keys (
  id uuid primary key, feature text not null, part int not null, key text collate "C" not null,
  epoch bigint not null, n bigint not null, size bigint not null, due float8) with (fillfactor = 70);
create index on keys (feature, part, left(key, 500));
create index on keys (feature, part, due) where due is not null;
-- The rows of a key, and the results of its calls. "slot" is the name, with a hash if that is long.
create table rows (
  id uuid, slot text collate "C", long_name text, value bytea not null,
  primary key (id, slot)) with (fillfactor = 80, autovacuum_vacuum_scale_factor = 0.05);
-- The first pieces of a change that is too long for one statement.
create table pieces (
  id uuid, transfer text, piece int, feature text not null, part int not null, rows jsonb not null,
  primary key (id, transfer, piece));

-- Jobs that their queue has not taken yet. One that it has refused stays, with its "error".
create table outbox (
  n bigint default nextval('versions'), cluster text, queue text, id text not null,
  data jsonb, bytes bytea, options jsonb not null,
  added timestamptz not null default clock_timestamp(), error text,
  primary key (cluster, queue, n));
`;
