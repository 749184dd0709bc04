/** The results of calls are data, in every storage: they outlast restarts and moves, and then they are deleted. */
import { assertEquals } from "@std/assert";
import { isDeepStrictEqual } from "node:util";
import { createNode } from "@devts/devts";
import { KeyedObject, objects } from "@devts/node/objects";
import type { Storage } from "@devts/node/storage";
import { sqlite } from "@devts/devts/storage/sqlite";
import { memory } from "@devts/transport/memory";
import { eventually } from "../../node/tests/_support.ts";
import { TestDatabase } from "../postgres/_database.ts";
import { postgres } from "../postgres/mod.ts";
import { testClock } from "../testing/mod.ts";
import { backup, restore } from "./mod.ts";

const MINUTE = 60_000;

class Wallet extends KeyedObject {
  /** Stores a note of 500 KB for each of `notes`. */
  deposit(cents: number, notes = 0): number {
    const balance = (this.store.get<number>("balance") ?? 0) + cents;
    this.store.set("balance", balance);
    for (let i = 0; i < notes; i++) this.store.append("", "x".repeat(500_000));
    return balance;
  }
  payOut(): number {
    const cents = this.store.get<number>("balance") ?? 0;
    this.store.clear();
    return cents;
  }
}

async function serve(storage: Storage) {
  const options = { cluster: "bank", storage, transport: memory() };
  const node = createNode({ ...options, logLevel: "none" });
  const wallets = node.use("wallets", objects(Wallet));
  await node.start();
  const keyed = (key: string) => wallets.get(key, { idempotencyKey: "once" });
  return {
    node,
    wallets,
    /** Empties a key, and changes a small one and one that travels in pieces. */
    callAll: () =>
      Promise.all([
        keyed("emptied").payOut(),
        keyed("small").deposit(1),
        keyed("large").deposit(2, 5),
      ]),
    [Symbol.asyncDispose]: async () => void await node.drain(),
  };
}

Deno.test("the results of idempotency keys", async (test) => {
  await using database = await TestDatabase.start();
  await using stack = new AsyncDisposableStack();
  const folder = await Deno.makeTempDir();
  stack.defer(() => Deno.remove(folder, { recursive: true }));
  const inSchema = (schema: string) => postgres(database.source, { schema });
  const inFile = (name: string) => sqlite(`${folder}/${name}.db`);

  for (
    const [name, from, to] of [
      ["sqlite", inFile, inSchema],
      ["postgres", inSchema, inFile],
    ] as const
  ) {
    await test.step(`outlast a restart, and a move from ${name}`, async () => {
      const file = `${folder}/${name}.devts`;
      {
        await using first = await serve(from(name));
        await first.wallets.get("emptied").deposit(100);
        assertEquals(await first.callAll(), [100, 1, 2]);
      }
      {
        await using second = await serve(from(name));
        assertEquals(await second.callAll(), [100, 1, 2]);
      }
      {
        await using third = await serve(from(name));
        await backup(third.node, file, { freeze: true });
      }
      {
        await using target = await serve(to(`from_${name}`));
        await restore(target.node, file);
      }
      await using moved = await serve(to(`from_${name}`));
      assertEquals(await moved.callAll(), [100, 1, 2]);
      const keys = await Array.fromAsync(moved.wallets.keys());
      assertEquals(keys.sort(), ["large", "small"]);
    });
  }

  await test.step("are restored as of the backup, and only until they expire", async () => {
    using clock = testClock();
    const file = `${folder}/early.devts`;
    await using server = await serve(inFile("replaced"));
    const deposit = (idempotencyKey: string): Promise<number> =>
      server.wallets.get("ada", { idempotencyKey }).deposit(1);
    await deposit("expired");
    await clock.advance(6 * MINUTE);
    await deposit("saved");
    await backup(server.node, file);
    await deposit("undone");
    await clock.advance(6 * MINUTE);
    await restore(server.node, file, { overwrite: true });
    assertEquals(
      [
        await deposit("saved"),
        await deposit("expired"),
        await deposit("undone"),
      ],
      [2, 3, 4],
    );
  });

  await test.step("leave PostgreSQL without another call", async () => {
    using clock = testClock();
    const stored = (): Promise<unknown[]> =>
      database.sql(
        `select key, count(*) filter (where slot like 'r%')::int as results
         from swept.keys left join swept.rows using (id) group by key order by key`,
      );
    {
      await using first = await serve(inSchema("swept"));
      await first.wallets.get("emptied", { idempotencyKey: "0" }).deposit(100);
      await first.callAll();
    }
    await using _ = await serve(inSchema("swept"));
    assertEquals((await stored()).length, 3);
    await clock.advance(11 * MINUTE);
    await eventually(async () =>
      isDeepStrictEqual(await stored(), [
        { key: "large", results: 0 },
        { key: "small", results: 0 },
      ])
    );
  });
});
