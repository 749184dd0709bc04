/** A single server with a partly loaded key gets two more. */
import { assertEquals, assertMatch, fail } from "@std/assert";
import { Disk } from "../../sim/disk.ts";
import { KeyedObject } from "../api/keyed_object.ts";
import { internalObject } from "../objects.ts";
import { Servers, VOTERS } from "../tests/_servers.ts";
import { builtIn } from "../built_in/traits.ts";
import type { Objects, Remote } from "../api/types.ts";
import { type Shelf, shelfOf } from "./_shelf.ts";

/** Servers with a shelf that holds up to 1,000 bytes on several replicas. */
class Shelves extends Servers {
  readonly #shelves = new Map<string, Objects<Shelf>>();

  /** Starts the first server, and lets its shelf be partly loaded. */
  static async with(value: string, selects = true): Promise<Shelves> {
    const servers = new Shelves();
    const { create } = servers;
    const Class = shelfOf({ KeyedObject, builtIn }, 1_000);
    servers.create = (options, node) => {
      servers.#shelves.set(
        node.id,
        node.use("shelf", internalObject(Class, options)),
      );
      return create(options, node);
    };
    for (const id of VOTERS) servers.disks.set(id, new Disk({ selects }));
    servers.options = {};
    await servers.start("a");
    await servers.settle(servers.shelf("a").set("item", value));
    if (selects) await servers.settle(servers.shelf("a").grow());
    return servers;
  }

  shelf(id: string): Remote<Shelf> {
    return this.#shelves.get(id)?.get("one") ?? fail();
  }

  /** Restarts the first server with two more, and waits until all are ready. */
  async grow(): Promise<void> {
    await this.drain("a");
    this.options = { voters: VOTERS };
    await this.start(...VOTERS);
    await this.settle(
      Promise.all(this.#shelves.values().map(({ ready }) => ready)),
    );
  }
}

Deno.test("a partly loaded key gets three replicas, and says why it must then be whole", async () => {
  const servers = await Shelves.with("small");
  await servers.grow();
  servers.crash("a");
  assertEquals(await servers.settle(servers.shelf("b").get("item")), "small");
  const { isPartial, whyNotLong } = await servers.settle(
    servers.shelf("b").state(),
  );
  assertEquals(
    [isPartial, whyNotLong],
    [
      false,
      "it has replicas on 3 servers; use postgres(), or sqlite() on a single server",
    ],
  );
});

Deno.test("a key that is too large keeps its replica: all servers say so and are ready, and it moves once it is small", async () => {
  const servers = await Shelves.with("x".repeat(2_000));
  await servers.grow();
  for (const id of VOTERS) {
    assertMatch(
      servers.get(id).log.of("warn").join("\n"),
      /stays on the disk of "a" alone.* Shelf "one" takes 1 MiB/,
    );
  }
  await servers.settle(servers.shelf("c").set("item", "small"));
  await servers.pass(20_000);
  servers.crash("a");
  assertEquals(await servers.settle(servers.shelf("b").get("item")), "small");
});

Deno.test("a storage of the application keeps its keys whole", async () => {
  const servers = await Shelves.with("small", false);
  const { whyNotLong } = await servers.settle(servers.shelf("a").state());
  assertMatch(whyNotLong ?? "", /^its storage cannot read a part of it/);
});
