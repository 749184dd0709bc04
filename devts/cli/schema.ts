// deno-lint-ignore-file no-console -- writes for a person

/** `devts schema`, for teams whose application role may not create tables. */
import { GROUP_VIEW } from "../postgres/group_view.ts";
import {
  checkSchemaName,
  DEFAULT_SCHEMA,
  grantAddingSql,
  grantSql,
  migrationSql,
} from "../postgres/schema.ts";
import type { Command } from "./arguments.ts";

/** Prints the SQL that creates or upgrades the schema. */
export const SCHEMA: Command = {
  args: "",
  options: ["schema", "role", "adding-role", "group-view"],
  isReadOnly: true,
  about: `prints the SQL that creates or upgrades the schema in PostgreSQL.
--schema NAME (devts); --role NAME adds the grants for an application,
and --adding-role NAME those for adding jobs alone;
--group-view adds the view group_jobs`,
  run({ text, flag }) {
    const schema = text("schema") ?? DEFAULT_SCHEMA;
    const role = text("role");
    const adding = text("adding-role");
    checkSchemaName(schema);
    const extra = flag("group-view") ? GROUP_VIEW : "";
    console.log(`${migrationSql(schema, extra)};`);
    if (role !== undefined) console.log(`${grantSql(schema, role)};`);
    if (adding !== undefined) console.log(`${grantAddingSql(schema, adding)};`);
  },
};
