/** A partly loaded key on servers that share a database, in virtual time. */
import { assertEquals } from "@std/assert";
import { VirtualNetwork } from "@devts/routing/testing";
import { MemoryDatabase } from "../../database/_memory.ts";
import { databaseStorage } from "../../database/connection.ts";
import { Node } from "../../node.ts";
import { simulatedParts } from "../../testing.ts";
import { Log } from "../../tests/_support.ts";
import { KeyedObject } from "../api/keyed_object.ts";
import { internalObject } from "../objects.ts";
import { builtIn } from "../built_in/traits.ts";
import type { Objects, Remote } from "../api/types.ts";
import { type Shelf, shelfOf } from "./_shelf.ts";

interface Server {
  readonly node: Node;
  readonly shelves: Objects<Shelf>;
  readonly shelf: Remote<Shelf>;
}

class World {
  readonly #network = new VirtualNetwork({ seed: 1, latency: 1 });
  readonly clock = this.#network.clock;
  readonly database = new MemoryDatabase(this.clock);

  async start(id: string): Promise<Server> {
    const node = new Node({
      ...simulatedParts(this.#network.machine(id)),
      insecure: true,
      logger: new Log(),
      storage: databaseStorage(
        "test",
        (context) => this.database.connect(context),
      ),
    });
    const shelves = node.use(
      "shelf",
      internalObject(shelfOf({ KeyedObject, builtIn }), {}),
    );
    await this.clock.settle(
      node.start({ listen: `virtual://${id}` }),
    );
    return { node, shelves, shelf: shelves.get("one") };
  }

  /** Starts a server whose shelf has the items `a` and `b`, and is partly loaded. */
  async withShelf(): Promise<Server> {
    const server = await this.start("first");
    const { shelf } = server;
    await this.clock.settle(
      Promise.all([shelf.set("a", "1"), shelf.set("b", "2"), shelf.grow()]),
    );
    return server;
  }
}

Deno.test("calls wait for their rows while the database is down", async () => {
  const world = new World();
  const { shelf } = await world.withShelf();
  world.database.cutOff.add("first");
  const calls = Promise.all([
    shelf.get("a"),
    shelf.set("a", "3"),
    shelf.get("a"),
  ]);
  await world.clock.pass(8_000);
  world.database.cutOff.clear();
  assertEquals(await world.clock.settle(calls), ["1", undefined, "3"]);
});

Deno.test("after the database has lost commits, a key has all rows of that earlier time", async () => {
  const world = new World();
  const { clock, database } = world;
  const { shelf } = await world.withShelf();
  const earlier = database.contents.copy();
  await clock.settle(
    Promise.all([shelf.set("a", null), shelf.add("lost", "3")]),
  );
  database.contents = earlier;
  await clock.settle(shelf.add("c", "4"));
  assertEquals(await clock.settle(shelf.names()), ["a", "b", "c"]);
  assertEquals(await clock.settle(shelf.get("b")), "2");
});
