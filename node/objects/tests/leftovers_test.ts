/** What stays on the disks after keys were deleted and callers have gone, in virtual time. */
import { assert, assertEquals } from "@std/assert";
import { memoryRegisters } from "../../coordination/mod.ts";
import { memoryStorage, type Storage } from "../../storage/mod.ts";
import { withRandomReads } from "../../storage/random_reads.ts";
import { pass, passFor } from "../../tests/_support.ts";
import { virtualWorld } from "../../tests/_world.ts";
import { KeyedObject } from "../api/keyed_object.ts";
import { internalObjects } from "../objects.ts";
import { listAll } from "../replica/rows.ts";

class Cart extends KeyedObject {
  add(): void {
    this.store.set("count", (this.store.get<number>("count") ?? 0) + 1);
  }
  clear(): void {
    this.store.clear();
  }
}

const TIMES = { partitions: 4 };

/** Returns the names of the stored rows of keys: heads, data, results and tombstones. */
async function rowsOfKeys(storage: Storage): Promise<string[]> {
  const identity = { cluster: "test", name: "carts" };
  const table = await withRandomReads(await storage.open(identity));
  const rows = await listAll(table, "");
  await table.close();
  return rows.map(({ key }) => key).filter((key) => /^[knr]/.test(key));
}

for (const idle of [2_000, 60_000]) {
  Deno.test(`deleted keys leave no row, with an idle time of ${idle} ms`, async () => {
    await using world = virtualWorld();
    const { clock } = world;
    const { node } = world.add("a", { cluster: "test" });
    const storage = memoryStorage();
    const options = { registers: memoryRegisters(), storage, idle };
    const carts = node.use("carts", internalObjects(Cart, options, TIMES));
    for (const key of ["a", "b", "c"]) {
      await passFor(clock, carts.get(key).add());
      await passFor(clock, carts.get(key).clear());
    }
    await pass(clock, idle + 60_000);
    await passFor(clock, node.close());
    assertEquals(await rowsOfKeys(storage), []);
  });
}

for (const isRestarted of [false, true]) {
  Deno.test(`an evicted key keeps no results of former callers${isRestarted ? ", also after restarts" : ""}`, async () => {
    await using world = virtualWorld();
    const { clock } = world;
    const storage = memoryStorage();
    const shared = { registers: memoryRegisters(), timeout: 1_000 };
    const serve = async (): Promise<AsyncDisposable> => {
      const { node } = world.add("a", { cluster: "test" });
      const options = { ...shared, storage, idle: 2_000 };
      node.use("carts", internalObjects(Cart, options, TIMES));
      await passFor(clock, node.listen("memory://a"));
      await pass(clock, 5_000);
      return { [Symbol.asyncDispose]: () => passFor(clock, node.close()) };
    };
    let server = await serve();
    for (let run = 0; run < 4; run++) {
      const { node } = world.add(`web-${run}`, { cluster: "test" });
      await passFor(clock, node.join("memory://a"));
      const carts = node.use("carts", internalObjects(Cart, shared, TIMES));
      await passFor(clock, carts.ready.then(() => carts.get("ada").add()));
      await passFor(clock, node.close());
      await pass(clock, 5_000);
      if (!isRestarted) continue;
      await server[Symbol.asyncDispose]();
      server = await serve();
    }
    await server[Symbol.asyncDispose]();
    const results = (await rowsOfKeys(storage)).filter((row) =>
      /adar\d+$/.test(row)
    );
    assertEquals(results.length, 1);
  });
}

class Customer extends KeyedObject {
  rename(name: string): string {
    this.store.set("changes", (this.store.get<number>("changes") ?? 0) + 1);
    return name;
  }
  erase(name: string): string {
    this.store.clear();
    return name;
  }
  read(): void {}
}

for (const fate of ["evicted", "read all the time", "left by another owner"]) {
  Deno.test(`the results of a key that is ${fate} leave all replicas once they expire`, async () => {
    await using world = virtualWorld();
    const { clock } = world;
    const registers = memoryRegisters();
    const storages = [memoryStorage(), memoryStorage(), memoryStorage()];
    const serve = async () => {
      const servers = [];
      for (const [i, storage] of storages.entries()) {
        const { node } = world.add(`s${i}`, { cluster: "test" });
        await passFor(clock, node.listen(`memory://s${i}`));
        if (i > 0) await passFor(clock, node.join("memory://s0"));
        const options = { registers, storage, copies: 3 };
        const all = node.use(
          "carts",
          internalObjects(Customer, options, TIMES),
        );
        servers.push({ node, all });
      }
      const [first] = servers;
      assert(first);
      await passFor(clock, Promise.all(servers.map(({ all }) => all.ready)));
      const nodes = servers.map(({ node }) => node);
      const close = (): Promise<unknown> =>
        passFor(clock, Promise.all(nodes.map((node) => node.close())));
      return { customers: first.all, close };
    };
    let cluster = await serve();
    const keyed = (key: string) =>
      cluster.customers.get(key, { idempotencyKey: "once" });
    await passFor(clock, cluster.customers.get("plain").rename("Ada"));
    await passFor(clock, keyed("keyed").rename("Ada"));
    await passFor(clock, cluster.customers.get("erased").rename("Ada"));
    await passFor(clock, keyed("erased").erase("Ada"));
    if (fate === "left by another owner") {
      await cluster.close();
      cluster = await serve();
    }
    for (let seconds = 30; seconds <= 17 * 60; seconds += 30) {
      await pass(clock, 30_000);
      if (seconds === 9 * 60) {
        assertEquals(await passFor(clock, keyed("keyed").rename("Ada")), "Ada");
        assertEquals(await passFor(clock, keyed("erased").erase("Ada")), "Ada");
      }
      if (fate !== "read all the time") continue;
      for (const key of ["plain", "keyed"]) {
        await passFor(clock, cluster.customers.get(key).read());
      }
    }
    await cluster.close();
    for (const storage of storages) {
      const rows = (await rowsOfKeys(storage)).filter((row) => row[0] === "r");
      assertEquals(rows.map((row) => row.replace(/.*:/, "")).sort(), [
        "keyeddchanges",
        "plaindchanges",
      ]);
    }
  });
}
