/** The effect of another client's open snapshot on a server. */
import { assert, assertEquals, assertMatch } from "@std/assert";
import pg from "pg";
import { createNode } from "@devts/devts";
import { KeyedObject, objects } from "@devts/node/objects";
import { Postgres, POSTGRES_BIN, sql } from "./_server.ts";
import { postgres } from "./mod.ts";
import { migrationSql, VERSION } from "./schema.ts";

class User extends KeyedObject {
  create(): void {
    this.store.set("name", "ada");
  }
}

Deno.test({
  name: "old snapshots",
  ignore: !POSTGRES_BIN,
  async fn(test) {
    await using database = await Postgres.start();
    await sql(
      database.url,
      "create role app login password 'hush'; grant create on database postgres to app",
    );
    const url = database.urlOf("postgres", "app", "hush");
    await sql(url, migrationSql("devts"));
    const call = async (op: string, args: object): Promise<string> => {
      const [row] = await sql(url, "select devts.call($1, $2)", [
        op,
        JSON.stringify(args),
      ]);
      return String(row?.call);
    };

    await test.step("a role without privileges learns who holds one", async () => {
      assertEquals(await call("oldest_snapshot", {}), "null");
      const dump = new pg.Client(database.url);
      await dump.connect();
      await using _ = { [Symbol.asyncDispose]: () => dump.end() };
      await dump.query("set application_name = 'dump'");
      await dump.query("begin isolation level repeatable read; select 1");
      await sql(url, "select txid_current()");
      assertMatch(
        await call("oldest_snapshot", {}),
        /process \d+ \(role .*, application ."dump."\)", "\d+", [1-9]/,
      );
    });

    await test.step("commits move on to new rows, and leave two behind", async () => {
      await using node = createNode({
        cluster: "shop",
        storage: postgres(url),
        logLevel: "none",
      });
      const users = node.use("users", objects(User));
      await node.start();
      for (let n = 0; n < 450; n++) await users.get(`${n}`).create();
      const rows = await sql(
        url,
        "select lane from devts.receipts where lane like '%write %'",
      );
      assertEquals(rows.length, 2);
      assert(rows.every(({ lane }) => /^\d+:/.test(String(lane))));
    });

    await test.step("a move is refused if the previous row is behind", async () => {
      const [{ number } = {}] = await sql(
        url,
        "select number from devts.instance",
      );
      const commit = (receipt: object): Promise<string> =>
        call("version", {
          stamp: { instance: number, run: "r", receipt },
          schema: VERSION,
        })
          .then(() => "made", String);
      await commit({ lane: "a", n: 1, last: 0 });
      const move = (last: number): Promise<string> =>
        commit({ lane: "b", n: 3, last: 0, previous: { lane: "a", last } });
      assertMatch(await move(2), /another instance/);
      assertEquals(await move(1), "made");
    });
  },
});
