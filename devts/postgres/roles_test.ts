/** A role of `--adding-role` only adds, and other roles keep what they could do. */
import { assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import pg from "pg";
import { createNode } from "@devts/devts";
import { jobs } from "@devts/devts/jobs";
import { topic } from "@devts/devts/topics";
import { Log } from "../../node/tests/_support.ts";
import { Postgres, POSTGRES_BIN, sql } from "./_server.ts";
import { postgres } from "./mod.ts";
import { grantAddingSql, grantSql, migrationSql } from "./schema.ts";

const ROLES = ["app", "billing", "shipping", "clerk", "reader"];

/** Returns the SQL that creates version 4, that of 0.5.0. */
function fourthVersion(schema: string): string {
  return migrationSql(schema).replaceAll(
    /if _version < [5-9] then/g,
    "if false then",
  );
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

    await test.step("after such a restore, a server takes the writing functions from a role that only reads", async () => {
      await sql(
        url,
        "create role analyst login password 'hush' in role pg_read_all_data",
      );
      const add = "select c.add_job('shop', 'mails', '1')";
      const call = "select c.call('version', '{}')";
      // In the last two, `reader` relies on PUBLIC, and only an administrator can say what it is.
      const remedies = {
        alone: "",
        server: grantSql("c", "reader"),
        adder: grantAddingSql("c", "reader"),
      };
      for (const [name, remedy] of Object.entries(remedies)) {
        await sql(url, `create database ${name}`);
        const moved = server.urlOf(name);
        await server.run(
          "pg_restore",
          "--no-acl",
          "--no-owner",
          "-d",
          moved,
          "dump",
        );
        if (remedy) await sql(moved, "grant usage on schema c to reader");
        const logger = new Log();
        await using node = createNode({
          cluster: "shop",
          storage: postgres(moved, { schema: "c" }),
          logger,
        });
        node.use("mails", jobs());
        await node.start({ listen: "tcp://127.0.0.1:0" });
        const analyst = urlOf("analyst", name);
        await assertRejects(
          () => sql(analyst, add),
          Error,
          "permission denied",
        );
        assertEquals(
          logger.of("warn").join().includes("PUBLIC may"),
          remedy !== "",
        );
        if (remedy) await sql(urlOf("reader", name), `${add}; ${call}`);
        await sql(moved, remedy);
        await assertRejects(
          () => sql(analyst, call),
          Error,
          "permission denied",
        );
        await sql(
          analyst,
          "select from c.jobs, c.find_job('shop', 'mails', 'a')",
        );
      }
    });

    await test.step("a message that cannot be decoded stays in the outbox, and stops no reader", async () => {
      const logger = new Log();
      await using node = createNode({
        cluster: "shop",
        storage: postgres(url, { schema: "a" }),
        logger,
      });
      const orders = node.use("orders", topic<number>());
      await node.start({ listen: "tcp://127.0.0.1:0" });
      const rows = [{
        id: "",
        bytes: btoa('{"n":1}'),
        options: { message: 1 },
      }];
      await sql(urlOf("billing"), "select a.add_encoded($1)", [{
        cluster: "shop",
        queue: "orders",
        rows,
      }]);
      await orders.publish(2);
      assertEquals(
        await Array.fromAsync(
          orders.read({ follow: false }),
          ({ data }) => data,
        ),
        [2],
      );
      assertStringIncludes(logger.of("error").join(), "cannot be decoded");
    });
  },
});
