import { KeyedObject, objects } from "@devts/node/objects";
import { memoryStorage } from "@devts/node/storage";
import assert from "node:assert/strict";
import { pathToFileURL } from "node:url";
import { workflow } from "../../workflows/mod.ts";
import { DefinedObject, type DefinedStep } from "../mod.ts";
import {
  checkout,
  define,
  type Env,
  events,
  HOUR,
  ledgers,
  mails,
  orders,
  stock,
} from "./_shop.ts";
import { type Flow, testDefined, unchecked } from "./_world.ts";

/** The orders in which three files load. */
const ORDERS = ["abc", "bca", "cab"];

testDefined(
  "an order passes objects, a workflow, a queue and a topic",
  async ({ clock, start, warnings }) => {
    const { app, sent } = await start({});
    await app.stock.get("tea").restock(3);
    await app.orders.get("o1").open(2);
    await app.orders.get("o1").pay(500);
    await clock.advance(HOUR);
    assert.deepEqual(await app.checkout.result("o1"), { cents: 500 });
    assert.deepEqual(sent.sort(), ["o1 paid 500", "reserved 2", "thanks"]);
    assert.deepEqual(
      (await Array.fromAsync(app.ledgers.read("shop", { follow: false }))).map((
        { data },
      ) => data),
      [500],
    );
    assert.deepEqual(warnings, []);
  },
);

testDefined(
  "two nodes have their own data and env",
  async ({ clock, start }) => {
    const [a, b] = [await start({}, 10), await start({}, 20)];
    assert.deepEqual(
      [
        await a.app.stock.get("tea").reserve(1),
        await b.app.stock.get("tea").reserve(2),
      ],
      [9, 18],
    );
    await clock.advance(0);
    assert.deepEqual([a.sent, b.sent], [["reserved 1"], ["reserved 2"]]);
  },
);

testDefined("files in a cycle load in each order", async ({ clock, start }) => {
  const head =
    `import api from "../api.mjs"; const { define, DefinedObject } = api;`;
  const files = {
    a: `import { flow } from "./b.mjs"; export const news = define.topic("news");
        export const things = define.objects("things", class Thing extends DefinedObject {
          open() { this.publish(flow, null, { id: "r" }); } ask() { this.publish(news, 1); return 42; } });`,
    b: `import { things } from "./a.mjs"; import "./c.mjs";
        export const flow = define.workflow("flow", (step) => step.call("ask", things.at("x")).ask());`,
    c: `import { news } from "./a.mjs"; export const reader = define.consumer("reader", () => news, (n, { env }) => env.sent.push(n));`,
  };
  const root = await Deno.makeTempDir();
  const load = (path: string): Promise<{ default: object }> =>
    import(pathToFileURL(`${root}/${path}.mjs`).href);
  try {
    // In other runtimes, this test is bundled, so the files cannot import devts.
    await Deno.writeTextFile(`${root}/api.mjs`, "export default {};");
    for (const order of ORDERS) {
      await Deno.mkdir(`${root}/${order}`);
      for (const [name, text] of Object.entries(files)) {
        await Deno.writeTextFile(`${root}/${order}/${name}.mjs`, head + text);
      }
    }
    Object.assign((await load("api")).default, { define, DefinedObject });
    for (const order of ORDERS) {
      // The files export definitions with the same methods.
      const all = {} as { things: typeof orders; flow: typeof checkout };
      for (const name of order) {
        Object.assign(all, await load(`${order}/${name}`));
      }
      const { app, sent } = await start(all);
      await app.things.get("x").open(1);
      await clock.advance(0);
      assert.deepEqual([await app.flow.result("r"), sent], [42, [1]]);
    }
  } finally {
    await Deno.remove(root, { recursive: true });
  }
});

testDefined(
  "a throw undoes a plain call, with what it has published",
  async ({ clock, start, warnings }) => {
    const { app, sent } = await start({});
    await assert.rejects(app.stock.get("tea").reserve(1), /sold out/);
    await clock.advance(0);
    assert.deepEqual(
      [await app.stock.get("tea").free(), sent, warnings],
      [0, [], []],
    );
  },
);

testDefined(
  "a handler that runs three times publishes once",
  async ({ clock, start }) => {
    const flaky = define.jobs("flaky", (_: void, { publish, attempt }) => {
      publish(stock.at("tea")).restock(1);
      if (attempt < 3) throw new Error("not yet");
    });
    const { app } = await start({ flaky });
    await app.flaky.add();
    await clock.advance(HOUR);
    assert.equal(await app.stock.get("tea").free(), 1);
  },
);

testDefined("read reads, and refuses each change", async ({ runOf }) => {
  const run = await runOf((step) =>
    step.do("look", async ({ read, direct }) => {
      for (
        const change of [
          () => read(stock.at("tea")).restock(1),
          () => read(stock.at("tea")).announce(),
          () => read(stock.at("tea")).wake(),
          () => read(orders.at("o")).open(1),
          () => read(ledgers.at("l")).book(1),
        ]
      ) {
        await assert.rejects(change, /makes a change/);
      }
      await direct(stock).get("tea", { idempotencyKey: "k" }).restock(5);
      return await read(stock.at("tea")).free();
    })
  );
  assert.deepEqual([run.error, run.result], [null, 5]);
});

testDefined(
  "a wrong use of step fails the run, whatever it catches",
  async ({ runOf }) => {
    const unmounted = define.jobs("unmounted", () => {});
    const wrong: [RegExp, Flow][] = [
      [
        /is async/,
        // @ts-expect-error: a mistake in JavaScript
        (step) => step.call("s", stock.at("tea")).recount(),
      ],
      [
        /has no method "reserv"/,
        // @ts-expect-error: a mistake in JavaScript
        (step) => step.call("s", stock.at("tea")).reserv(1),
      ],
      [/has no method "then"/, (step) => step.call("s", stock.at("tea"))],
      [
        /\.method\(/,
        // @ts-expect-error: a mistake in JavaScript
        (step) => step.call("s", stock.at("tea"), "reserve", 1),
      ],
      [
        /write `delay`/,
        (step) => step.call("s", mails, "x", unchecked({ dealy: 5 })),
      ],
      [
        /write `timeout`/,
        (step) => step.waitFor("paid", unchecked({ timeoutMs: 5 })),
      ],
      [/pass its definition to mount/, (step) => step.call("s", unmounted)],
      [
        /pass steps themselves/,
        (step) =>
          step.race({
            // @ts-expect-error: a mistake in JavaScript
            a: step.sleep("a", 5).then(() => 1),
          }),
      ],
    ];
    for (const [message, use] of wrong) {
      const run = await runOf(async (step) => {
        try {
          await use(step);
        } catch {
          await step.shielded.call("reject", mails, "sold out");
        }
      });
      assert.deepEqual([run.state, run.sent], ["failed", []]);
      assert.match(run.error?.message ?? "", message);
    }
  },
);

testDefined("unknown options throw", async ({ start }) => {
  assert.throws(
    () => define.jobs("x", () => {}, unchecked({ runTimout: 5 })),
    /write `runTimeout`/,
  );
  assert.throws(
    () => define.workflow("x", () => {}, unchecked({ retries: 5 })),
    /no option `retries`/,
  );
  class Careless extends DefinedObject {
    run() {
      this.publish(checkout, 5, unchecked({ id: "o1", mesage: "paid" }));
    }
  }
  const { app } = await start({
    careless: define.objects("careless", Careless),
  });
  await assert.rejects(app.careless.get("x").run(), /no option `mesage`/);
  assert.equal(await app.checkout.get("o1"), null);
});

testDefined("other nodes cannot call publish or direct", async ({ start }) => {
  const { app } = await start({});
  assert.deepEqual(
    ["publish", "direct"].filter((name) => name in app.stock.get("tea")),
    [],
  );
});

testDefined("a consumer gives no message up", async ({ clock, start }) => {
  let attempts = 0;
  const { app } = await start({
    totals: define.consumer(
      "totals",
      () => events,
      () => assert.ok(++attempts > 15),
    ),
  });
  await app.events.publish({ cents: 1 });
  await clock.advance(12 * HOUR);
  assert.ok(attempts > 15);
});

testDefined(
  "a cancel lasts through allSettled, and only shielded steps follow",
  async ({ clock, start, warnings }) => {
    const campaign = define.workflow("campaign", async (step) => {
      for (let batch = 0; batch < 10; batch++) {
        await Promise.allSettled([
          ...[0, 1, 2].map((n) =>
            step.do("send", ({ env }) => env.sent.push(`${batch}.${n}`))
          ),
          step.call("child", mails, `${batch}.3`),
        ]);
        await Promise.allSettled([step.sleep("pause", HOUR)]);
      }
      await step.shielded.sleep("cool down", HOUR);
      await step.shielded.call("tell", mails, "stopped");
    });
    const { app, sent } = await start({ campaign });
    await app.campaign.start(undefined, { id: "r" });
    await clock.advance(1.5 * HOUR);
    assert.equal(await app.campaign.cancel("r"), true);
    await clock.advance(12 * HOUR);
    assert.deepEqual([...new Set(sent)].sort(), [
      "0.0",
      "0.1",
      "0.2",
      "0.3",
      "1.0",
      "1.1",
      "1.2",
      "1.3",
      "stopped",
    ]);
    assert.equal((await app.campaign.get("r"))?.state, "cancelled");
    assert.equal(
      warnings.filter((text) => text.includes("step.shielded")).length,
      1,
    );
  },
);

testDefined("a cancel lasts through a retry", async ({ clock, start }) => {
  let isMended = false;
  const flow = define.workflow("flow", async (step) => {
    await step.sleep("pause", HOUR).catch(() => {});
    await step.shielded.do("undo", { attempts: 1 }, () => assert.ok(isMended));
    await step.call("go on", mails, "too late");
  });
  const { app, sent } = await start({ flow });
  await app.flow.start(undefined, { id: "r" });
  await clock.advance(60_000);
  await app.flow.cancel("r");
  await clock.advance(60_000);
  isMended = true;
  assert.equal(await app.flow.retry("r"), true);
  await clock.advance(HOUR);
  assert.deepEqual([(await app.flow.get("r"))?.state, sent], ["cancelled", []]);
});

testDefined(
  "a child that catches everything ends at its timeout",
  async ({ clock, start }) => {
    const child = define.workflow("child", async (step) => {
      for (let n = 0; n < 20; n++) {
        await Promise.allSettled([
          step.call("mail", mails, `${n}`),
          step.sleep("pause", HOUR),
        ]);
      }
    });
    const parent = define.workflow(
      "parent",
      (step) =>
        step.call("child", child, undefined, { timeout: 1.5 * HOUR }).catch((
          error: Error,
        ) => error.name),
    );
    const { app, sent } = await start({ child, parent });
    await app.parent.start(undefined, { id: "r" });
    await clock.advance(12 * HOUR);
    assert.deepEqual(
      [await app.parent.result("r"), sent],
      ["TimeoutError", [
        "0",
        "1",
      ]],
    );
  },
);

testDefined(
  "the loser of step.race leaves its message",
  async ({ clock, start, warnings }) => {
    const flow = define.workflow(
      "flow",
      async (step: DefinedStep<Env, { paid: number }>) => {
        for (let reminders = 0;; reminders++) {
          const first = await step.race({
            paid: step.waitFor("paid"),
            late: step.sleep("late", HOUR),
          });
          if (first.name === "paid") return [reminders, first.value?.data];
          await step.sleep("pause", HOUR);
        }
      },
    );
    const { app } = await start({ flow });
    await app.flow.start(undefined, { id: "r" });
    await clock.advance(3.5 * HOUR); // in the second pause
    await app.flow.send("r", "paid", 5);
    await clock.advance(HOUR);
    assert.deepEqual(
      [(await app.flow.get("r"))?.result, warnings],
      [[2, 5], []],
    );
  },
);

testDefined(
  "a definition takes over the data and the runs of a feature of node.use",
  async ({ clock, newNode, start }) => {
    const storage = memoryStorage();
    const old = newNode(storage, "same");
    const oldStock = old.use(
      "stock",
      objects(
        class extends KeyedObject {
          set(free: number) {
            this.store.set("free", free);
          }
        },
      ),
    );
    const oldFlow = old.use(
      "flow",
      workflow(async (step) => {
        await step.call("set", oldStock.get("other"), "set", 1).catch(() => {});
        await step.waitFor("go");
        return await step.do("end", () => "old");
      }),
    );
    await old.start();
    await oldStock.get("tea").set(7);
    await oldFlow.start(undefined, { id: "waiting" });
    await clock.advance(1_000);
    await old.close();
    const flow = define.workflow(
      "flow",
      async (step: DefinedStep<Env, { go: void }>) => {
        await step.call("set", stock.at("other")).restock(1).catch(() => {});
        await step.waitFor("go");
        return await step.call("end", stock.at("tea")).free();
      },
    );
    const { app } = await start({ flow }, 0, newNode(storage, "same"));
    await app.flow.send("waiting", "go");
    await clock.advance(HOUR);
    assert.equal((await app.flow.get("waiting"))?.result, 7);
  },
);
