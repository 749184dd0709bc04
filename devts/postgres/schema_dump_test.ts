import { assertEquals } from "@std/assert";
import { DUMP, dumpSchema } from "./_schema_dump.ts";
import { POSTGRES_BIN } from "./_server.ts";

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
