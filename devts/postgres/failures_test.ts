/** What servers say and do if a real database refuses them or fails. */
import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { createNode } from "@devts/devts";
import { KeyedObject, objects } from "@devts/node/objects";
import { StorageError } from "@devts/node/storage";
import { eventually, Log } from "../../node/tests/_support.ts";
import { Authority } from "../../transport/_certificate.ts";
import { PASSWORD, Postgres, POSTGRES_BIN, sql } from "./_server.ts";
import { postgres, type PostgresOptions } from "./mod.ts";
import { grantSql, migrationSql } from "./schema.ts";

class Count extends KeyedObject {
  add(): number {
    const sum = (this.store.get<number>("sum") ?? 0) + 1;
    this.store.set("sum", sum);
    return sum;
  }
}

function serverOf(url: string, options?: PostgresOptions) {
  const log = new Log();
  const node = createNode({
    cluster: "shop",
    storage: postgres(url, options),
    logger: log,
  });
  const counts = node.use("counts", objects(Count));
  return {
    log,
    start: () => node.start({ listen: "tcp://127.0.0.1:0" }),
    add: (timeout = 120_000) => counts.get("k", { timeout }).add(),
    [Symbol.asyncDispose]: () => node.close(),
  };
}

/** Checks that a server does not start, and says why. */
async function assertRefused(
  url: string,
  cause: string,
  options?: PostgresOptions,
): Promise<void> {
  await using server = serverOf(url, options);
  const { message } = await assertRejects(server.start, StorageError, cause);
  assert(!message.includes("hush") && !message.includes(PASSWORD), message);
  await assertRejects(() => server.add(), Error, cause);
}

/** Checks that a server works. */
async function assertWorks(url: string, schema: string): Promise<void> {
  await using server = serverOf(url, { schema });
  await server.start();
  assertEquals(await server.add(), 1);
}

Deno.test({
  name: "postgres() with a database that refuses it or fails",
  ignore: !POSTGRES_BIN,
  async fn(test) {
    await using database = await Postgres.start({ "max_connections": "12" });
    const { url } = database;
    await sql(url, "create role app login password 'hush'");
    const appUrl = database.urlOf("postgres", "app", "hush");

    await test.step("start() rejects what waiting cannot mend", async () => {
      await assertRefused(
        database.urlOf("postgres", "postgres", "hush"),
        "Check the user and the password",
      );
      await assertRefused(database.urlOf("missing"), "Create the database");
      await assertRefused(appUrl, "devts schema --role");
      await assertRefused(`${url}?sslmode=require`, "Enable TLS on the server");
      await sql(url, "create schema taken; create table taken.keys ()");
      await assertRefused(url, "Pass another `schema`", { schema: "taken" });
    });

    await test.step("a password needs no encoding", () =>
      assertWorks(url.replace(encodeURIComponent(PASSWORD), PASSWORD), "raw"));

    await test.step("a role without DDL rights works with the printed SQL, and reads no tables", async () => {
      for (let i = 0; i < 2; i++) {
        await sql(
          url,
          `${migrationSql("granted")}; ${grantSql("granted", "app")}`,
        );
      }
      await assertWorks(appUrl, "granted");
      await sql(appUrl, "select granted.add_job('shop', 'mails', '1')");
      await assertRejects(
        () => sql(appUrl, "select from granted.rows"),
        Error,
        "permission denied",
      );
    });

    /** Checks that calls name a failure while it lasts, that the log has one error, and that work resumes. */
    const outlasts = async (
      cause: RegExp,
      begin: () => Promise<unknown>,
      end: () => Promise<unknown>,
    ): Promise<void> => {
      await using server = serverOf(appUrl, { schema: "granted" });
      await server.start();
      const before = await server.add();
      await begin();
      await eventually(() => server.log.of("error").length > 0);
      const { message } = await assertRejects(() => server.add(1_500), Error);
      assertMatch(message, cause);
      await end();
      await eventually(() =>
        server.log.of("info").some((line) => line.includes("answers again"))
      );
      // The call that failed may have taken effect.
      assert([before + 1, before + 2].includes(await server.add()));
      assertEquals(server.log.of("error").length, 1);
    };
    const disconnect =
      "select pg_terminate_backend(pid) from pg_stat_activity where usename = 'app'";
    const alterRole = (how: string) => () =>
      sql(url, `alter role app ${how}`).then(() => sql(url, disconnect));

    await test.step("it is down", () =>
      outlasts(
        /Check that the database runs/,
        () => database.crash(),
        () => database.restart(),
      ));
    await test.step("it is read-only", () =>
      outlasts(
        /is read-only: use the address of the primary/,
        alterRole("set default_transaction_read_only = on"),
        () => sql(url, "alter role app reset all"),
      ));
    await test.step("it has too many connections", () =>
      outlasts(
        /Raise max_connections/,
        alterRole("connection limit 0"),
        alterRole("connection limit -1"),
      ));
    await test.step("the password changes", () =>
      outlasts(
        /Check the user and the password/,
        alterRole("password 'other'"),
        alterRole("password 'hush'"),
      ));
    await test.step("it reports a full disk", () =>
      outlasts(
        /The disk of the database is full/,
        () =>
          sql(
            url,
            `create function fail() returns trigger language plpgsql as $$ begin raise disk_full; end $$;
            create trigger no_room before insert or update on granted.members execute function fail();
            create trigger no_room before insert or update on granted.rows execute function fail()`,
          ),
        () => sql(url, "drop function fail cascade"),
      ));

    await test.step("start() waits for a database that is down", async () => {
      await database.crash();
      await using server = serverOf(url, { schema: "late" });
      const started = server.start();
      await eventually(() =>
        server.log.of("info").some((line) =>
          /waits for PostgreSQL at .*database runs/.test(line)
        )
      );
      await database.restart();
      await started;
    });

    await test.step("sslmode means what it does in libpq", async () => {
      const authority = await Authority.create();
      const issued = await authority.issue("db.example");
      const root = await database.write("root.pem", authority.cert);
      const cert = await database.write("cert.pem", issued.cert);
      const key = await database.write("key.pem", issued.key);
      const rules = await database.write(
        "hba.conf",
        "hostssl all all all md5\nhost all postgres all md5\n",
      );
      database.settings = {
        ssl: "on",
        "ssl_cert_file": cert,
        "ssl_key_file": key,
        "hba_file": rules,
      };
      await database.restart();
      await sql(url, "grant create on database postgres to app");
      await assertWorks(appUrl, "tls_default");
      await assertWorks(`${appUrl}?sslmode=require`, "tls_require");
      await assertWorks(
        `${appUrl}?sslmode=verify-ca&sslrootcert=${root}`,
        "tls_root",
      );
      await assertRefused(`${appUrl}?sslmode=verify-full`, "sslrootcert");
      await assertRefused(`${appUrl}?sslmode=disable`, "pg_hba.conf");
    });
  },
});
