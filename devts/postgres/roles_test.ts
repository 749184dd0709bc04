/** A role of `--adding-role` only adds, and other roles keep what they could do. */
import { assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import pg from "pg";
import { createNode } from "@devts/devts";
import { jobs } from "@devts/devts/jobs";
import { Postgres, POSTGRES_BIN, sql } from "./_server.ts";
import { postgres } from "./mod.ts";
import { grantAddingSql, grantSql, migrationSql } from "./schema.ts";

const ROLES = ["app", "billing", "shipping", "clerk", "reader"];

/** Returns the SQL that creates version 4, that of 0.5.0. */
function fourthVersion(schema: string): string {
  return migrationSql(schema).replace("if _version < 5 then", "if false then");
}

Deno.test({
  name: "the rights of roles",
  ignore: !POSTGRES_BIN,
  async fn(test) {
    await using server = await Postgres.start();
    const { url } = server;
    for (const role of ROLES) {
      await sql(url, `create role ${role} login password 'hush'`);
    }
    await sql(url, "grant billing to clerk");
    const urlOf = (role: string, database = "postgres"): string =>
      server.urlOf(database, role, "hush");

    /** Adds a job, and replaces it in a transaction that `first` starts. Resolves to its data, and the error. */
    async function replace(
      schema: string,
      from: string,
      first = "begin",
    ): Promise<string> {
      const storage = postgres(url, { schema });
      await using node = createNode({
        cluster: "shop",
        storage,
        logLevel: "none",
      });
      const payouts = node.use("payouts", jobs<string>());
      await node.start({ listen: "tcp://127.0.0.1:0" });
      const id = await payouts.add("kept");
      const transaction = new pg.Client(from);
      await transaction.connect();
      await using _ = { [Symbol.asyncDispose]: () => transaction.end() };
      await transaction.query(first);
      const error = await payouts
        .add("replaced", { id, replace: true, transaction })
        .then(() => "", (error) => `: ${error}`);
      await transaction.query("commit");
      const job = await payouts.get(id);
      await node.drain();
      return job?.data + error;
    }

    await test.step("an adding role replaces jobs only with a grant, and a server's role always", async () => {
      await sql(url, migrationSql("a"));
      await sql(url, grantSql("a", "app"));
      await sql(url, grantAddingSql("a", "billing"));
      const grant = "grant execute on function a.replace_jobs() to billing";
      for (
        const outcome of [
          await replace("a", urlOf("billing")),
          await replace("a", url, "begin; set local role billing"),
        ]
      ) {
        assertStringIncludes(outcome, "kept: ");
        assertStringIncludes(outcome, grant);
      }
      assertEquals(await replace("a", urlOf("app")), "replaced");
      await sql(url, grant);
      assertEquals(await replace("a", urlOf("billing")), "replaced");
    });

    await test.step("an adding role of version 4 replaces jobs until it is named again", async () => {
      await sql(
        url,
        `${fourthVersion("b")}; grant usage on schema b to billing;
        grant execute on function b.add_encoded to billing`,
      );
      assertEquals(await replace("b", urlOf("billing")), "replaced");
      await sql(url, grantAddingSql("b", "billing"));
      assertStringIncludes(await replace("b", urlOf("billing")), "kept: ");
    });

    await test.step("after a restore without grants, adding roles only add, and others keep working", async () => {
      await sql(url, migrationSql("c"));
      await server.run("pg_dump", "-Fc", "-nc", "-fdump", url);
      await sql(url, "create database moved");
      const moved = server.urlOf("moved");
      const flags = ["--no-acl", "--no-owner"];
      await server.run("pg_restore", ...flags, "-d", moved, "dump");
      // The first two rely on PUBLIC. The third is an adding role of 0.5.0.
      await sql(
        moved,
        `grant usage on schema c to app, reader, shipping;
        grant execute on function c.add_encoded to shipping`,
      );
      await sql(
        moved,
        `${migrationSql("c")}; ${grantAddingSql("c", "billing")}`,
      );
      const find = "select from c.find_job('shop', 'mails', 'a')";
      const call = "select c.call('version', '{}')";
      for (const role of ["billing", "shipping", "clerk"]) {
        const own = urlOf(role, "moved");
        await sql(own, "select c.add_job('shop', 'mails', '1', 'a')");
        for (const text of [find, call, "select c.replace_jobs()"]) {
          await assertRejects(() => sql(own, text), Error, "permission denied");
        }
      }
      assertEquals((await sql(urlOf("reader", "moved"), find)).length, 3);
      assertEquals((await sql(urlOf("app", "moved"), call)).length, 1);
    });
  },
});
