/** A migration after the first has a part for each topic. Together, the parts define the function `call`. */

/** A part of a migration, on one subject. Its SQL runs with the schema as `search_path`. */
export interface Part {
  /** Statements of PL/pgSQL that add tables, columns and functions. */
  readonly sql: string;
  /** Statements of PL/pgSQL that run before every operation. They can read its name `op` and its arguments `a`. */
  readonly before?: string;
  /** The expression of each operation, which replaces an earlier one of that name. Its type is `json`, or `text` with JSON. */
  readonly operations?: Readonly<Record<string, string>>;
}

/**
 * The first statement of each function that others call and that changes data. Its `search_path` names the schema,
 * so after a rename it would use the tables of whichever schema has the old name. PostgreSQL qualifies the name of a
 * running function only if that path does not lead to it.
 */
export const REFUSE_IF_RENAMED = `
  declare _stack text; _home regnamespace;
  begin
    get diagnostics _stack = pg_context;
    _home = to_regnamespace(substring(split_part(_stack, chr(10), 1) from '("[^"]+"|[[:alnum:]_$]+)[.][a-z_0-9]+[(]'));
    if _home <> coalesce(to_regnamespace(quote_ident(current_schema)), 0) then
      raise invalid_schema_definition using message = format(
        'the schema %s was renamed. Start a server on it, or run the SQL of "devts schema --schema %1$s"', _home);
    end if;
  end;
`;

/** Returns SQL that grants a function, given with its signature, to the roles that run servers. */
export function grantToServers(signature: string): string {
  return `-- Roles that run servers can use it.
declare _role text;
begin
  for _role in select grantee::regrole::text from pg_proc, aclexplode(proacl)
    where oid = 'call(text, text)'::regprocedure and grantee not in (0, proowner)
  loop
    execute 'grant execute on function ${signature} to ' || _role;
  end loop;
end;`;
}

/** The operations of version 1. */
const FIRST: Readonly<Record<string, string>> = {
  write: "write(a)",
  confirm: "json_build_array(fences_of(a), '[]'::json)",
  load: "load(a)",
  heartbeat: "heartbeat(a)",
  seal: "seal(a)",
  stage: "stage(a)",
  page: "page(a)",
  list: "list(a)",
  alarms: "alarms(a)",
  forget: "forget(a)",
  "read_register": "read_register(a)",
  "change_register": "change_register(a)",
  "list_registers": "list_registers(a)",
  "take_jobs": "take_jobs(a)",
  "put_job": "put_job(a)",
  leave: "leave(a)",
  version:
    "(select json_build_array(max(version), max(coalesce(usable_since, version))) from migrations)",
};

/**
 * Returns the SQL of the parts, and of the new body of `call`, which keeps the operations of `earlier` parts.
 * Replacing the function keeps its grants.
 *
 * @throws {Error} If two parts define the same operation.
 */
export function migrationOf(
  version: number,
  parts: readonly Part[],
  earlier: readonly Part[] = [],
): string {
  const operationsOf = (part: Part): [string, string][] =>
    Object.entries(part.operations ?? {});
  const added = parts.flatMap(operationsOf);
  if (new Map(added).size < added.length) {
    throw new Error("Two parts of a migration define the same operation");
  }
  const cases = [
    ...new Map([
      ...Object.entries(FIRST),
      ...earlier.flatMap(operationsOf),
      ...added,
    ]),
  ]
    .map(([name, value]) => `    when '${name}' then return ${value};`);
  return `${parts.map(({ sql }) => sql).join("")}
create or replace function call(op text, args text) returns text language plpgsql security definer
set search_path from current set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare a jsonb = args; schema_version constant int = ${version};
begin${REFUSE_IF_RENAMED}  if pg_is_in_recovery() then raise read_only_sql_transaction using message = 'the server is a replica'; end if;
  if current_setting('synchronous_commit') = 'off' then set local synchronous_commit = on; end if;
${[...earlier, ...parts].map(({ before = "" }) => before).join("")}
  case op
${cases.join("\n")}
  end case;
end $$;
`;
}
