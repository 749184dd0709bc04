/** `this.publish()` while PostgreSQL fails over and loses commits. */
import { assertEquals } from "@std/assert";
import { createNode } from "@devts/devts";
import { KeyedObject, objects } from "@devts/devts/objects";
import { postgres } from "@devts/devts/storage/postgres";
import { topic } from "@devts/devts/topics";
import { DatabaseAddress } from "../../devts/postgres/_proxy.ts";
import { Postgres, POSTGRES_BIN } from "../../devts/postgres/_server.ts";
import { eventually, Log } from "../../node/tests/_support.ts";

const PATIENT = { timeout: 120_000 };

/** Starts the owner of a topic and that of an object, each with its own way to the database. */
async function shopOf(
  stack: AsyncDisposableStack,
  primary: Postgres,
  schema: string,
) {
  const toTopic = stack.use(await DatabaseAddress.of(primary));
  const toObject = stack.use(await DatabaseAddress.of(primary));
  const common = { cluster: "shop", logger: new Log() };
  const listen = "tcp://127.0.0.1:0";

  const b = stack.use(
    createNode({ ...common, storage: postgres(toTopic.url, { schema }) }),
  );
  const stored = b.use("sales", topic<string>(PATIENT));
  await b.start({ listen });

  const a = stack.use(
    createNode({ ...common, storage: postgres(toObject.url, { schema }) }),
  );
  const storage = postgres(toTopic.url, { schema, callOnly: true });
  const sales = a.use("sales", topic<string>({ ...PATIENT, storage }));
  class Concert extends KeyedObject {
    sell(seat: string): void {
      this.store.append("", seat);
      this.publish(sales, seat);
    }
    sold(): string[] {
      return this.store.list();
    }
  }
  const concerts = a.use("concerts", objects(Concert, PATIENT));
  await a.start({ listen });
  const concert = concerts.get("opera");
  const published = (): Promise<string[]> =>
    Array.fromAsync(stored.read({ follow: false }), ({ data }) => data);
  const sell = async (seat: string): Promise<void> => {
    await concert.sell(seat);
    await eventually(async () => (await published()).includes(seat));
  };
  /** Sells a seat while the topic cannot commit, and resolves once its delivery is under way. */
  const sellStalled = async (seat: string): Promise<void> => {
    toTopic.moveTo(null);
    const { calls } = sales.counters;
    await concert.sell(seat);
    await eventually(() => sales.counters.calls > calls);
  };
  await sell("first");
  return {
    toTopic,
    toObject,
    concert,
    published,
    sell,
    sellStalled,
    logger: common.logger,
  };
}

Deno.test({
  name: "this.publish() across a failover that loses commits",
  ignore: !POSTGRES_BIN,
  async fn(test) {
    await using primary = await Postgres.start();

    await test.step("an item that is under way is lost with the change of its object", async () => {
      await using replicas = new AsyncDisposableStack();
      await using stack = new AsyncDisposableStack();
      const shop = await shopOf(stack, primary, "undone");
      const replica = replicas.use(await primary.copy("standby"));
      // Both servers will miss a commit.
      await shop.sell("delivered");
      await shop.sellStalled("lost");
      shop.toObject.moveTo(replica);
      shop.toTopic.moveTo(replica);
      await eventually(async () =>
        !(await shop.concert.sold()).includes("lost")
      );
      await shop.sell("last");
      assertEquals(await shop.published(), ["first", "last"]);
    });

    await test.step("an item is sent again if only the commit of its target is lost", async () => {
      await using replicas = new AsyncDisposableStack();
      await using stack = new AsyncDisposableStack();
      const shop = await shopOf(stack, primary, "resent");
      await shop.sellStalled("kept");
      shop.toObject.moveTo(null);
      const replica = replicas.use(await primary.copy("standby"));
      shop.toTopic.moveTo(primary);
      await eventually(async () => (await shop.published()).includes("kept"));
      shop.toTopic.moveTo(null);
      // The server of the object misses none of its commits, so it goes on.
      shop.toObject.moveTo(replica);
      await shop.concert.sell("next");
      shop.toTopic.moveTo(replica);
      await eventually(() =>
        shop.logger.of("error").join().includes("gone back in time")
      );
      await shop.sell("last");
      assertEquals(await shop.published(), ["first", "kept", "next", "last"]);
    });
  },
});
