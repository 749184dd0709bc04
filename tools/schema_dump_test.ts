import { assertEquals } from "@std/assert";
import { POSTGRES_BIN } from "../devts/postgres/_server.ts";
import { DUMP, dumpSchema } from "./schema_dump.ts";

Deno.test({
  name: "the dump of the schema matches the migrations",
  ignore: POSTGRES_BIN === undefined,
  async fn(): Promise<void> {
    assertEquals(
      await Deno.readTextFile(DUMP),
      await dumpSchema(),
      "devts/postgres/schema.sql is stale: run `deno task schema`",
    );
  },
});
