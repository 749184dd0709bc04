/** The part of schema version 5 with which the features of a server share commits and leases. */
import type { Part } from "./part.ts";

/** `node/database/shared_lease.ts` explains the mark. */
const MARK = `
create table mark (one boolean primary key check (one), mark uuid not null) with (fillfactor = 20);

create function read_mark() returns uuid language plpgsql as $$ begin
  return (select mark from mark where one);
end $$;

-- Ends each transaction that seals, and returns its result. So this lock is the last one, and causes no deadlock.
create function change_mark(result json) returns json language plpgsql as $$ begin
  insert into mark values (true, gen_random_uuid()) on conflict (one) do update set mark = excluded.mark;
  return result;
end $$;
perform change_mark(null);
`;

const COMMITS = `
-- As "write", whose plans take longer to set up than to run for a few rows. This handles one change that starts at
-- the stored version, under a fence that is as expected. It leaves all else to "write", before it has changed anything.
create function write_one(a jsonb) returns json language plpgsql as $$
declare
  _change jsonb = a->'changes'->0; _rows jsonb = _change->'rows'; _feature text = a->>'feature'; _key text = _change->>'key';
  _holder text = a->>'holder'; _turn int = a->'turn'; _part int = _change->'part'; _term bigint = a->'items'->0->'epoch';
  _epoch bigint = _change->'epoch'; _n bigint = _change->'n'; _size bigint = _change->'size'; _due float8 = _change->>'due';
  _from_epoch bigint = _change->>'from_epoch'; _from_n bigint = _change->>'from_n';
  _id uuid; _name text; _slot text; _value bytea;
begin
  if jsonb_array_length(a->'changes') <> 1 or _from_epoch is null or a ? 'transfer' then return write(a); end if;
  perform from fences where feature = _feature and part = _part and epoch = _term and holder = _holder and turn = _turn
    for no key update;
  if not found then return write(a); end if;
  _id = key_id(_feature, _key);
  if _from_epoch = 0 and _from_n = 0 then
    insert into keys values (_id, _feature, _part, _key, _epoch, _n, _size, _due) on conflict do nothing;
  else
    update keys set epoch = _epoch, n = _n, size = _size, due = _due where id = _id and epoch = _from_epoch and n = _from_n;
  end if;
  if not found then return write(a); end if;
  if jsonb_array_length(_rows) > 12 then perform put_rows(array[_id], array[_rows]);
  else
    for i in 0..jsonb_array_length(_rows) - 1 loop
      _name = _rows->i->>0; _slot = slot_of(_name); _value = decode(_rows->i->>1, 'base64');
      if _value is null then delete from rows where id = _id and slot = _slot;
      else insert into rows values (_id, _slot, nullif(_name, _slot), _value)
        on conflict (id, slot) do update set value = excluded.value;
      end if;
    end loop;
  end if;
  return format('[[[%s,%s,true]],[]]', _part, _term);
end $$;

-- Runs "calls", each as [operation, arguments], and returns their results. Past 4 MB, it leaves out the rest.
create function many(a jsonb) returns json language plpgsql as $$
declare _calls jsonb = a->'calls'; _op text; _result text; _results text[]; _size bigint = 0; _seals boolean;
begin
  for i in 0..jsonb_array_length(_calls) - 1 loop
    exit when _size > 4194304;
    _op = _calls->i->>0;
    case _op
      when 'write' then _result = write_one(_calls->i->1);
      when 'seal' then _result = seal_keeping_results(_calls->i->1); _seals = true;
      else _result = call(_op, _calls->i->>1);
    end case;
    _results = array_append(_results, _result);
    _size = _size + octet_length(_result);
  end loop;
  if _seals then perform change_mark(null); end if;
  return '[' || array_to_string(_results, ',', 'null') || ']';
end $$;
`;

/** Returns an operation that also returns the mark, if the server asks for that. */
export function marked(operation: string): string {
  return `case when a ? 'marked' then json_build_object('mark', read_mark(), 'result', ${operation}) else ${operation} end`;
}

/** Runs with the schema as `search_path`. */
export const SHARED_COMMITS: Part = {
  sql: MARK + COMMITS,
  operations: {
    seal: "change_mark(seal_keeping_results(a))",
    write: marked("write_one(a)"),
    held: marked("held(a)"),
    many: marked("many(a)"),
  },
};
