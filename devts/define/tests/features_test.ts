import { KeyedObject, objects } from "@devts/node/objects";
import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { client } from "../../client/mod.ts";
import { gateway, GatewayError } from "../../gateway/mod.ts";
import { jobs } from "../../jobs/mod.ts";
import { rateLimit } from "../../rate_limit/mod.ts";
import { topic } from "../../topics/mod.ts";
import { workflow } from "../../workflows/mod.ts";
import { DefinedObject } from "../mod.ts";
import { define, events, HOUR } from "./_shop.ts";
import { testDefined } from "./_world.ts";

testDefined(
  "the gateway and its typed client serve the handles of definitions",
  async ({ clock, start }) => {
    class Full extends GatewayError {}
    class Room extends DefinedObject<unknown, string> {
      enter(name: string): number {
        this.store.append("guest/", name);
        this.emit(name);
        if (this.onWatch().length > 1) throw new Full(409, "the room is full");
        return 1;
      }
      override onWatch(): string[] {
        return this.store.list<string>("guest/");
      }
    }
    const { app, sent } = await start({
      rooms: define.objects("rooms", Room),
      errors: define.errors({ Full }),
    }, 5);
    const yes = (): boolean => true;
    const api = gateway({
      authorize: () => ({ id: "ada" }),
      objects: {
        rooms: {
          objects: app.rooms,
          watch: yes,
          methods: { enter: (room, user) => room.enter(user.id) },
        },
      },
      jobs: { mails: { jobs: app.mails, add: yes } },
      topics: { sales: { topic: app.events, publish: yes } },
      workflows: { checkout: { workflow: app.checkout, start: yes, get: yes } },
    });
    const remote = client<typeof api>("http://localhost/api", {
      fetch: (url, init) => api(new Request(url, init)),
    });
    assertEquals(await remote.rooms("a").enter() satisfies number, 1);
    await assertRejects(
      () => remote.rooms("a").enter(),
      Error,
      "the room is full",
    );
    const { promise, resolve } = Promise.withResolvers<string[]>();
    const stop = remote.rooms("a").watch({
      start: resolve,
      event: (name) => name.length,
    });
    assertEquals(await promise, ["ada"]);
    stop();
    await remote.mails.add("hello");
    await remote.sales.publish({ cents: 5 }, { key: "o1" });
    await remote.checkout.start(2);
    await clock.advance(0);
    assertEquals(sent.sort(), ["hello", "o1 paid 5", "reserved 2"]);
  },
);

testDefined(
  "schedules and views work with definitions",
  async ({ clock, start }) => {
    const prices = define.topic<number>("prices", { compact: true });
    const update = define.jobs("update", (_, { publish }) => {
      publish(prices, 5, { key: "tea" });
      publish(prices, undefined, { key: "milk" });
    });
    const { app } = await start({ prices, update });
    await app.prices.publish(2, { key: "milk" });
    await app.update.schedule("hourly", "0 * * * *");
    await clock.advance(HOUR);
    using view = await app.prices.view();
    assertEquals([...view], [["tea", 5]]);
  },
);

testDefined(
  "handlers get the whole context of their feature",
  async ({ clock, start }) => {
    const { app, sent } = await start({
      job: define.jobs("job", (_, context) => {
        const { key, attempt, signal, progress } = { ...context };
        progress(1);
        context.env.sent.push(
          `job ${key} ${attempt} ${signal.aborted} ${context.identity}`,
        );
      }),
      one: define.consumer(
        "one",
        () => events,
        (_, { env, position, signal, identity }) => {
          env.sent.push(`message ${position} ${signal.aborted} ${identity}`);
        },
      ),
      many: define.batchConsumer(
        "many",
        () => events,
        (all, { env, signal, identityOf }) => {
          env.sent.push(`batch ${signal.aborted} ${all.map(identityOf)}`);
        },
      ),
    });
    await app.job.add(undefined, { key: "k" });
    await app.events.publish({ cents: 1 });
    await clock.advance(0);
    assertMatch(
      sent.sort().join(),
      /,batch false \S{36},job k 1 false \S{36},message 0 false \S{36}$/,
    );
  },
);

testDefined(
  "definitions publish to the features of define.use(), await them, and consume them",
  async ({ clock, start, warnings }) => {
    class Counter extends KeyedObject {
      send(count: number): number {
        const total = (this.store.get<number>("total") ?? 0) + count;
        this.store.set("total", total);
        return total;
      }
    }
    const counters = define.use("counters", objects(Counter));
    const doubles = define.use("doubles", jobs<number, number>());
    const news = define.use("news", topic<string>());
    const limit = define.use("limit", rateLimit({ limit: 1, window: HOUR }));
    const echo = define.use(
      "echo",
      workflow(async (step, waits: boolean) =>
        waits ? (await step.waitFor<number>("go"))?.data : 0
      ),
    );
    const reader = define.consumer(
      "reader",
      () => news,
      (text, { env }) => env.sent.push(text),
    );
    const flow = define.workflow("flow", async (step) => {
      await step.do("publish", async ({ publish, direct }) => {
        publish(counters.at("a")).send(1);
        publish(news, `allowed: ${(await direct(limit).take("a")).isAllowed}`);
        publish(echo, true, { id: "e" });
        publish(echo.at("e")).send("go", 7);
      });
      return [
        await step.call("method", counters.at("a")).send(2),
        await step.call("job", doubles, 4),
        await step.call("run", echo, false),
      ] satisfies (number | undefined)[];
    });
    const { app, sent } = await start({
      counters,
      doubles,
      news,
      limit,
      echo,
      reader,
      flow,
    });
    app.doubles.work((n) => 2 * n);
    const id = await app.flow.start();
    await clock.advance(HOUR);
    assertEquals(await app.flow.result(id), [3, 8, 0]);
    assertEquals(
      [await app.echo.result("e"), sent, warnings],
      [7, ["allowed: true"], []],
    );
  },
);

testDefined(
  "the features of node.use() publish to mounted definitions, and await them",
  async ({ clock, newNode, start }) => {
    const node = newNode();
    const { app, sent } = await start({}, 0, node);
    const flow = node.use(
      "flow",
      workflow(async (step) => {
        await step.call("method", app.stock.get("tea"), "restock", 2);
        await step.call("job", app.mails, "awaited");
        await step.do("publish", ({ publish }) => {
          publish(app.checkout, 2, { id: "o1" });
          publish(app.checkout, 5, { id: "o1", message: "paid" });
          publish(app.events, { cents: 1 }, { key: "o2" });
          publish(app.stock.get("milk"), "restock", 1);
        });
      }),
    );
    await flow.start();
    await clock.advance(HOUR);
    assertEquals(sent.sort(), [
      "awaited",
      "o1 paid 5",
      "o2 paid 1",
      "reserved 2",
      "thanks",
    ]);
    assertEquals(await app.stock.get("milk").free(), 1);
  },
);
