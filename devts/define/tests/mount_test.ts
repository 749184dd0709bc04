import {
  assertEquals,
  assertRejects,
  assertStringIncludes,
  assertThrows,
  fail,
} from "@std/assert";
import { define, type Definition, mount } from "../mod.ts";
import { HOUR, stock } from "./_shop.ts";
import { testDefined, unchecked } from "./_world.ts";

const idle = (): void => {};
const mails = define.jobs("mails", idle);
const news = define.topic<number>("news");
const readerOf = (topic: typeof news): Definition<unknown, unknown> =>
  define.consumer("reader", () => topic, idle);

testDefined(
  "mount() refuses a mistake before it changes the node",
  ({ newNode }) => {
    const node = newNode();
    const errorsOf = (): Definition =>
      define.errors({ Own: class extends Error {} });
    const mistakes: [message: string, features: object, options?: object][] = [
      ['two definitions named "mails"', {
        mails,
        other: define.topic("mails"),
      }],
      ['two consumers of "news"', {
        news,
        a: readerOf(news),
        b: readerOf(news),
      }],
      ['two error classes named "Own"', { a: errorsOf(), b: errorsOf() }],
      ['needs its topic "news"', { mails, reader: readerOf(news) }],
      ['"news" is inside `group`', { mails, group: { news } }],
      ["as in mount(node, { orders })", [mails]],
      ["as in mount(node, { orders })", mails],
      ["write `work`", { mails }, { works: false }],
      ["work must be true, false or an array", { mails }, { work: "false" }],
      ['that this call mounts, not "news"', { mails, news }, { work: [news] }],
    ];
    for (const [message, features, options] of mistakes) {
      assertThrows(() => mount(node, features, options), TypeError, message);
    }
    const other = define.topic<number>("other");
    const app = mount(node, {
      mails,
      alias: mails,
      news,
      other,
      a: readerOf(news),
      b: readerOf(other),
      idle,
    });
    assertEquals(Object.keys(app).length, 6);
    assertThrows(() => mount(node, { mails }), TypeError, "twice on one node");
  },
);

Deno.test("a definition refuses wrong values of options, also if its node runs no handlers", () => {
  assertThrows(
    () => define.jobs("x", idle, { perNode: 0 }),
    RangeError,
    "perNode",
  );
  assertThrows(
    () => define.consumer("x", () => news, idle, { concurrency: 0 }),
    RangeError,
    "concurrency",
  );
  assertThrows(
    () => define.consumer("x", () => news, function* () {}),
    TypeError,
    "generator",
  );
});

testDefined(
  "a node runs the handlers in `work`, and they reach the definitions of another mount",
  async ({ clock, newNode }) => {
    const node = newNode();
    const forward = define.jobs("forward", (_, { publish }) => publish(mails));
    const skipped = define.jobs("skipped", idle);
    const app = {
      ...mount(node, { forward, skipped }, { work: [forward] }),
      ...mount(node, { mails }, { work: false }),
    };
    await Promise.all([app.forward.add(), app.skipped.add()]);
    await clock.advance(HOUR);
    const counts = await Promise.all(
      Object.values(app).map((one) => one.counts()),
    );
    assertEquals(counts.map(({ waiting }) => waiting), [0, 1, 1]);
  },
);

testDefined(
  "the handles of definitions refuse unknown options",
  async ({ start }) => {
    const { app } = await start({});
    const options = unchecked({ soon: true });
    for (
      const call of [
        () => app.mails.add("x", options),
        () => app.mails.addMany([{ data: "x", ...options }]),
        () => app.mails.schedule("s", "0 2 * * *", { data: "x", ...options }),
        () => app.events.publish({ cents: 1 }, options),
        () => app.audit.caughtUp(options),
        () => app.checkout.start(1, options),
        () => app.stock.get("tea", options),
      ]
    ) {
      await assertRejects(
        async () => await call(),
        TypeError,
        "no option `soon`",
      );
    }
  },
);

testDefined(
  "a handler fails if it publishes to an object without calling a method",
  async ({ clock, start }) => {
    const options = { attempts: 1 };
    const { app } = await start({
      now: define.jobs(
        "now",
        (_, { publish }) => void publish(stock.at("tea")),
        options,
      ),
      later: define.jobs("later", async (_, { publish }) => {
        await Promise.resolve();
        publish(stock.at("tea")).restock(1);
        publish(stock.at("tea")).restock;
      }, options),
    });
    for (const queue of [app.now, app.later]) {
      const id = await queue.add();
      await clock.advance(0);
      assertStringIncludes(
        (await queue.get(id))?.error ?? "",
        "no method was called",
      );
    }
    assertEquals(await app.stock.get("tea").free(), 0);
  },
);

testDefined(
  "mount() refuses a definition of another copy of devts",
  async ({ newNode }) => {
    const copy: typeof import("../definition.ts") = await import(
      import.meta.resolve("../definition.ts?copy")
    );
    const foreign = (name: string): Definition<unknown, unknown> =>
      copy.definitionOf({ name, use: () => fail(`${name} has started`) });
    const billing = foreign("billing");
    for (const features of [{ mails, billing }, { mails, all: { billing } }]) {
      assertThrows(
        () => mount(newNode(), features),
        TypeError,
        'another copy of devts has defined "billing"',
      );
    }
  },
);

testDefined(
  "mount() takes neither another symbol named parts nor a failing proxy for a definition",
  ({ newNode, warnings }) => {
    const template = { name: "welcome", [Symbol("parts")]: ["Hello"] };
    assertThrows(
      () => mount(newNode(), { template }),
      TypeError,
      "with definitions",
    );
    const lazy = new Proxy({}, { ownKeys: () => fail("not configured") });
    assertEquals(Object.keys(mount(newNode(), { mails, clients: { lazy } })), [
      "mails",
    ]);
    assertEquals(warnings, []);
  },
);
