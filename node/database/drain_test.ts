/** Drains of servers whose commits are slow, in virtual time. */
import { assertEquals, assertLess, assertRejects } from "@std/assert";
import { KeyedObject, objects } from "../objects/mod.ts";
import { pass, passFor } from "../tests/_support.ts";
import { virtualWorld } from "../tests/_world.ts";
import { MemoryDatabase } from "./_memory.ts";
import { databaseStorage } from "./connection.ts";

const KEYS = Array.from({ length: 20 }, (_, n) => `card ${n}`);

/** Servers on one database, with a method that has an effect outside. */
class Shop extends AsyncDisposableStack {
  readonly #world = this.use(virtualWorld());
  readonly clock = this.#world.clock;
  readonly database = new MemoryDatabase(this.clock);
  readonly charged: string[] = [];

  async serve(id: string) {
    const { clock, database, charged } = this;
    class Card extends KeyedObject {
      async charge(): Promise<void> {
        await new Promise<void>((done) => clock.after(500, done));
        charged.push(this.key);
        this.store.set("isCharged", true);
      }
      isCharged(): boolean {
        return this.store.get("isCharged") === true;
      }
    }
    const { node } = this.#world.add(id);
    await passFor(clock, node.listen(`memory://${id}`));
    const storage = databaseStorage("test", (one) => database.connect(one));
    const cards = node.use("cards", objects(Card, { storage }));
    await passFor(clock, cards.ready);
    return { node, cards };
  }
}

Deno.test("a handoff waits for slow commits, so no method runs again", async () => {
  await using shop = new Shop();
  const old = await shop.serve("old");
  const { node, cards } = await shop.serve("new");
  await passFor(shop.clock, node.join("memory://old"));
  shop.database.slowWrites.set("old", 3_000);
  const calls = Promise.all(KEYS.map((key) => cards.get(key).charge()));
  await pass(shop.clock, 100);
  const drained = old.node.drain({ timeout: 25_000 });
  await passFor(shop.clock, calls);
  assertEquals(await passFor(shop.clock, drained), true);
  assertEquals(shop.charged.toSorted(), KEYS.toSorted());
});

Deno.test("a draining server with late heartbeats keeps its objects, so no method runs again", async () => {
  await using shop = new Shop();
  const old = await shop.serve("old");
  const { node, cards } = await shop.serve("new");
  await passFor(shop.clock, node.join("memory://old"));
  shop.database.slowWrites.set("old", 9_000);
  shop.database.commitDelays.set("old", 9_000);
  const calls = Promise.all(KEYS.map((key) => cards.get(key).charge()));
  await pass(shop.clock, 100);
  const drained = old.node.drain({ timeout: 55_000 });
  await passFor(shop.clock, calls);
  await passFor(shop.clock, drained);
  assertEquals(shop.charged.toSorted(), KEYS.toSorted());
});

Deno.test("a draining server that cannot reach the database loses its objects within seconds", async () => {
  await using shop = new Shop();
  const old = await shop.serve("old");
  const { node, cards } = await shop.serve("new");
  await passFor(shop.clock, node.join("memory://old"));
  await pass(shop.clock, 2_000);
  shop.database.cutOff.add("old");
  const start = shop.clock.now();
  const drained = old.node.drain({ timeout: 25_000 });
  await passFor(
    shop.clock,
    Promise.all(KEYS.map((key) => cards.get(key).charge())),
  );
  assertLess(shop.clock.now() - start, 8_000);
  await passFor(shop.clock, drained);
});

Deno.test("the last server waits for slow commits, too", async () => {
  await using shop = new Shop();
  const old = await shop.serve("old");
  shop.database.slowWrites.set("old", 3_000);
  // A caller that waits would hold up the drain by itself.
  const call = old.cards.get("ada", { timeout: 200 }).charge();
  await passFor(shop.clock, assertRejects(() => call));
  await passFor(shop.clock, old.node.drain({ timeout: 25_000 }));
  const { cards } = await shop.serve("new");
  assertEquals(await passFor(shop.clock, cards.get("ada").isCharged()), true);
});

Deno.test("a commit that outlasts the timeout does not prolong the drain", async () => {
  await using shop = new Shop();
  const old = await shop.serve("old");
  shop.database.slowWrites.set("old", 60_000);
  old.cards.get("ada").charge().catch(() => {});
  await pass(shop.clock, 100);
  const start = shop.clock.now();
  const drained = old.node.drain({ timeout: 5_000 });
  assertEquals(await passFor(shop.clock, drained), false);
  assertLess(shop.clock.now() - start, 6_000);
});
