/** The handler of a consumer gets what its own schema has passed, whichever deploy has published the message. */
import { assertEquals } from "@std/assert";
import { z } from "zod";
import pg from "pg";
import { createNode } from "@devts/devts";
import { postgres } from "@devts/devts/storage/postgres";
import { MAX_TRACE, TRACER, type Tracer } from "@devts/node/internal";
import { memoryStorage } from "@devts/node/storage";
import { memory } from "@devts/transport/memory";
import { Postgres, POSTGRES_BIN } from "../../postgres/_server.ts";
import { define, mount } from "../mod.ts";
import { testDefined, type World } from "./_world.ts";

/** Publishes with the first options, and consumes with each of the others in turn. Returns the data and the dead letters. */
async function consume(
  { newNode, clock }: World,
  messages: readonly unknown[],
  ...deploys: readonly object[]
): Promise<[seen: unknown[], failed: number[]]> {
  const [storage, cluster] = [memoryStorage(), crypto.randomUUID()];
  const [seen, failed]: [unknown[], number[]] = [[], []];
  for (const [at, options] of deploys.entries()) {
    const sales = define.topic<unknown>("sales", options);
    const bills = define.batchConsumer("bills", () => sales, (all) => {
      seen.push(...all.map(({ data }) => data));
    });
    const node = newNode(storage, cluster);
    const app = mount(node, { sales, bills }, { work: at > 0 });
    await node.start();
    if (at === 0) { for (const one of messages) await app.sales.publish(one); }
    if (at > 1) await app.bills.retry();
    if (at > 0) {
      // It rejects if there are dead letters.
      await app.bills.caughtUp().catch(() => {});
      await clock.advance(1_000);
      failed.push((await Array.fromAsync(app.bills.failed())).length);
    }
    await node.close();
  }
  return [seen, failed];
}

const seats = z.int().default(1);

for (const old of [{}, { schema: z.object({ cents: z.number() }) }]) {
  testDefined(
    `a consumer checks the messages of a deploy ${
      "schema" in old ? "with" : "without"
    } a schema, and a retry after a fix works`,
    async (world) =>
      assertEquals(
        await consume(
          world,
          [{ cents: 0.5 }, { cents: 2 }],
          old,
          { schema: z.object({ cents: z.int(), seats }) },
          { schema: z.object({ cents: z.number(), seats }) },
        ),
        [[{ cents: 2, seats: 1 }, { cents: 0.5, seats: 1 }], [1, 0]],
      ),
  );
}

testDefined("a consumer converts no message twice", async (world) => {
  const price = z.number().transform((euros) => 100 * euros);
  assertEquals(
    await consume(
      world,
      [{ price: 2 }],
      { schema: z.object({ price }) },
      { schema: z.object({ price, seats }) },
    ),
    [[{ price: 200, seats: 1 }], [0]],
  );
  // Without a schema, a publisher has converted nothing.
  assertEquals(await consume(world, [2], {}, { schema: price }), [[200], [0]]);
  const dated = { schema: z.string().transform((text) => new Date(text)) };
  assertEquals(
    await consume(world, ["2030-01-01"], dated, dated),
    [[new Date("2030-01-01")], [0]],
  );
});

testDefined("it computes no new field from converted data", async (world) => {
  const sale = z.object({
    price: z.number().transform((euros) => 100 * euros),
  });
  const taxed = sale.transform((one) => ({ ...one, tax: 0.19 * one.price }));
  assertEquals(
    await consume(
      world,
      [{ price: 2 }],
      { schema: sale },
      { schema: taxed },
      { schema: sale },
    ),
    [[{ price: 200 }], [1, 0]],
  );
});

Deno.test(
  "a transaction takes a message whose trace leaves no room for the mark",
  { ignore: !POSTGRES_BIN },
  async () => {
    const tracer: Tracer = {
      start: (_, __, work) => work(),
      resume: (_, __, work) => work(),
      inject: () => "a".repeat(MAX_TRACE),
    };
    const handle = (_: unknown, next: () => unknown): unknown => next();
    const middleware = [{ [TRACER]: tracer, handle }];
    await using server = await Postgres.start();
    await using node = createNode({
      cluster: "shop",
      transport: memory(),
      storage: postgres(server.url),
      middleware,
      logLevel: "none",
    });
    const { sales } = mount(node, { sales: define.topic<string>("sales") });
    await node.start();
    const transaction = new pg.Client(server.url);
    await transaction.connect();
    await sales.publish("a", { transaction }).finally(() => transaction.end());
    for await (const { data } of sales.read({ from: "start" })) {
      assertEquals(data, "a");
      break;
    }
  },
);
