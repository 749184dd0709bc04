/** Topics beside a server of 0.5.0: messages from SQL, which keep their original, and `compact`. */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { createNode } from "@devts/devts";
import { postgres } from "@devts/devts/storage/postgres";
import { topic } from "@devts/devts/topics";
import { z } from "zod";
import { Postgres, POSTGRES_BIN, sql } from "../devts/postgres/_server.ts";
import { eventually, Log } from "../node/tests/_support.ts";
import { checkoutOf } from "./harness/released.ts";

const root = await checkoutOf("0.5.0");

/** Prints what a reader and a consumer get, and the dead letters. */
const OLD_SERVER = `
import { createNode } from "@devts/devts";
import { postgres } from "@devts/devts/storage/postgres";
import { topic } from "@devts/devts/topics";
await using node = createNode({ cluster: "shop", storage: postgres(Deno.args[0]), logLevel: "none" });
const orders = node.use("orders", topic());
await node.start({ listen: "tcp://127.0.0.1:0" });
const totalsOf = (all) => Array.fromAsync(all, ({ data }) => data.total);
orders.consume("billing", () => { throw new Error("no"); }, { attempts: 1, from: "start" });
while ((await orders.stats()).consumers[0]?.failed !== 2) await new Promise((go) => setTimeout(go, 20));
console.log(JSON.stringify([await totalsOf(orders.read({ follow: false })), await totalsOf(orders.consumer("billing").failed())]));
`;

Deno.test({
  name:
    "0.5.0 gets the output of the schema for messages from SQL, and keeps their originals",
  ignore: root === null || !POSTGRES_BIN,
  async fn() {
    assert(root !== null);
    await using server = await Postgres.start();
    const serverOf = () =>
      createNode({
        cluster: "shop",
        storage: postgres(server.url),
        logLevel: "none",
      });
    const given = [{ total: 5 }, { total: 7, note: "€".repeat(20_000) }];
    {
      await using node = serverOf();
      const total = z.number().transform((euros) => 100 * euros);
      const orders = node.use("orders", topic({ schema: z.object({ total }) }));
      await node.start({ listen: "tcp://127.0.0.1:0" });
      for (const data of given) {
        await sql(
          server.url,
          "select devts.publish('shop', 'orders', $1::jsonb)",
          [data],
        );
      }
      assertEquals((await orders.stats()).end, 2);
    }
    await Deno.writeTextFile(new URL("old_server.js", root), OLD_SERVER);
    const { stdout } = await new Deno.Command(Deno.execPath(), {
      args: ["run", "-A", "old_server.js", server.url],
      cwd: root,
      stderr: "inherit",
    }).output();
    assertEquals(JSON.parse(new TextDecoder().decode(stdout)), [[500, 700], [
      500,
      700,
    ]]);

    await using node = serverOf();
    const orders = node.use("orders", topic());
    await node.start({ listen: "tcp://127.0.0.1:0" });
    const failed = orders.consumer("billing").failed();
    assertEquals(await Array.fromAsync(failed, ({ data }) => data), given);
  },
});

/** Runs until its input ends, and then prints what a reader gets. */
const OLD_READER = `
import { createNode } from "@devts/devts";
import { postgres } from "@devts/devts/storage/postgres";
import { topic } from "@devts/devts/topics";
await using node = createNode({ cluster: "shop", id: "old", storage: postgres(Deno.args[0]), logLevel: "none" });
const users = node.use("users", topic({ timeout: 5_000 }));
await node.start({ listen: "tcp://127.0.0.1:0" });
await users.ready;
console.log("ready");
await new Response(Deno.stdin.readable).text();
console.log(await Array.fromAsync(users.read({ follow: false }), ({ data }) => data).then(String, String));
`;

Deno.test({
  name:
    "compact waits for a server of 0.5.0, and one that returns fails instead of misreading",
  ignore: root === null || !POSTGRES_BIN,
  async fn() {
    assert(root !== null);
    await using server = await Postgres.start();
    await Deno.writeTextFile(new URL("old_reader.js", root), OLD_READER);
    /** Starts the old server. Resolves to a function that lets it read and exit. */
    const startOld = async (): Promise<() => Promise<string>> => {
      const child = new Deno.Command(Deno.execPath(), {
        args: ["run", "-A", "old_reader.js", server.url],
        cwd: root,
        stdin: "piped",
        stdout: "piped",
      }).spawn();
      const reader = child.stdout.getReader();
      await reader.read();
      reader.releaseLock();
      return async () => {
        await child.stdin.close();
        return new TextDecoder().decode((await child.output()).stdout).trim();
      };
    };
    const stopOld = await startOld();
    const log = new Log();
    const storage = postgres(server.url);
    await using node = createNode({ cluster: "shop", storage, logger: log });
    const users = node.use(
      "users",
      topic<string>({ compact: true, maxAge: 1_000 }),
    );
    await node.start({ listen: "tcp://127.0.0.1:0" });
    for (const key of ["ada", "bob", "ada"]) await users.publish(key, { key });
    await eventually(() => log.of("warn").join().includes("compact waits"));
    const { maxAge, compacted } = await users.stats();
    assertEquals([maxAge, compacted], [Infinity, undefined]);
    using view = await users.view();
    assertEquals(await stopOld(), "ada,bob,ada");

    await eventually(async () => (await users.stats()).compacted === 3);
    await view.sync();
    assertEquals([...view.keys()], ["ada", "bob"]);
    assertStringIncludes(await (await startOld())(), "upgrade devts");
  },
});
