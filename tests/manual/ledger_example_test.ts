import { assertEquals } from "@std/assert";
import { Postgres, POSTGRES_BIN } from "../../devts/postgres/_server.ts";
import { Servers } from "../../examples/tests/_servers.ts";

for (const hasSql of [false, true]) {
  Deno.test({
    name: `ledger_server.ts books, transfers and erases on ${
      hasSql ? "PostgreSQL" : "SQLite"
    }, and each server sees that at once`,
    ignore: hasSql && POSTGRES_BIN === undefined,
  }, async () => {
    await using database = hasSql ? await Postgres.start() : null;
    await using servers = new Servers("apps/ledger_server.ts", {
      DATABASE_URL: database?.url ?? "",
    });
    await servers.ready();
    let requests = 0;
    /** Asks the next server, without a retry, which could book twice. */
    const ask = async (method: string, path: string): Promise<unknown> => {
      const url = servers.url(requests++ % 3 + 1, path);
      const response = await fetch(url, { method });
      return response.status === 204 ? "done" : await response.json();
    };
    const ada = { account: "ada", received: "500", spent: "200" };

    assertEquals(await ask("POST", "/ada?cents=500&note=salary"), "done");
    assertEquals(await ask("POST", "/ada?cents=200&note=rent&to=bob"), "done");
    if (hasSql) {
      const bob = { account: "bob", received: "200", spent: "0" };
      assertEquals(await ask("GET", "/"), [ada, bob]);
    }
    assertEquals(await ask("GET", "/bob"), {
      balance: 200,
      history: [{ cents: 200, note: "rent" }],
    });
    assertEquals(
      await ask("POST", "/ada?cents=301&to=bob"),
      "not enough money",
    );
    assertEquals(
      await ask("POST", "/ada?cents=-1&to=bob"),
      "not a positive amount",
    );
    assertEquals(await ask("POST", "/ada?cents=0.5"), "not whole cents");
    assertEquals(await ask("DELETE", "/bob"), "the account has money");

    assertEquals(await ask("POST", "/bob?cents=-200"), "done");
    assertEquals(await ask("DELETE", "/bob"), "done");
    if (hasSql) assertEquals(await ask("GET", "/"), [ada]);
    assertEquals(await ask("GET", "/bob"), { balance: 0, history: [] });
  });
}
