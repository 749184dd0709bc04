/**
 * Two servers and their database on a host whose address changes. Its arguments are the interface, its address, and
 * the next one. Run it only in a network namespace.
 */
import { assertEquals } from "@std/assert";
import { createNode } from "@devts/devts";
import { postgres } from "@devts/devts/storage/postgres";
import { createSecret } from "@devts/protocol/secret";
import { Postgres, sql } from "../../devts/postgres/_server.ts";
import { eventually } from "../../node/tests/_support.ts";

const [device = "", before = "", after = ""] = Deno.args;

async function changeAddress(verb: "add" | "del", ip: string): Promise<void> {
  const { code } = await new Deno.Command("ip", {
    args: ["address", verb, `${ip}/24`, "dev", device],
  }).spawn().status;
  assertEquals(code, 0);
}

await using database = await Postgres.start();
const options = { cluster: "shop", secret: createSecret() };
await using one = createNode({ ...options, storage: postgres(database.url) });
await using two = createNode({ ...options, storage: postgres(database.url) });
one.on("ping", () => "pong");
await one.start();
await two.start();

/** Resolves once both servers have published an address, and one answers the other. */
async function untilAt(ip: string): Promise<void> {
  const query = "select from devts.members where addresses::text like $1";
  await eventually(async () =>
    (await sql(database.url, query, [`%//${ip}:%`])).length === 2
  );
  await eventually(() =>
    two.request(one.id, "ping", null, { timeout: 1_000 })
      .then(() => true, () => false)
  );
}

await untilAt(before);
await changeAddress("del", before);
await changeAddress("add", after);
await untilAt(after);
