/** Workflows through the gateway. */
import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { z } from "zod";
import { eventually } from "../../node/tests/_support.ts";
import { client } from "../client/mod.ts";
import { define, type DefinedStep, mount } from "../define/mod.ts";
import { workflow } from "../workflows/mod.ts";
import { type App, startApp } from "./_app.ts";
import { gateway } from "./mod.ts";

/** Adds a workflow to a server. The header `authorization` is the name of the user. */
function officeOf({ node }: App) {
  const expenses = node.use(
    "expenses",
    workflow(async (step, amount: number) => {
      const notes = [await step.waitFor<string>("note")];
      const verdict = await step.waitFor<boolean>("verdict");
      if (!verdict?.data) throw new Error("secret");
      notes.push(await step.waitFor<string>("note", { timeout: 1 }));
      return `${amount} for ${
        notes.map((note) => note?.data ?? "nothing else")
      }`;
    }),
  );
  expenses.get = () => Promise.reject(new Error("it reads the whole history"));
  const handler = gateway({
    authorize: ({ headers }) => headers.get("authorization"),
    workflows: {
      expenses: {
        workflow: expenses,
        data: z.number(),
        start: (_user, amount) => amount < 100,
        get: (user) => user === "boss",
        messages: {
          note: { send: (_user, text: string) => text !== "" },
          verdict: { data: z.boolean(), send: (user) => user === "boss" },
        },
      },
      closed: { workflow: expenses },
    },
  });
  /** Each request arrives twice, as if the first answer were lost. */
  const clientOf = (authorization: string) =>
    client<typeof handler>("http://app.test", {
      headers: { authorization },
      async fetch(url, init) {
        if (init.method === "POST") {
          await (await handler(new Request(url, init))).text();
        }
        // As nginx does with a path in `proxy_pass`.
        const [path = "", query = ""] = url.split("?");
        return handler(
          new Request(`${path.replaceAll("%2F", "/")}?${query}`, init),
        );
      },
    });
  return { expenses, handler, clientOf };
}

async function codeOf(call: Promise<unknown>): Promise<unknown> {
  const error = await assertRejects(() => call, Error);
  assert(!error.message.includes("secret"));
  return Reflect.get(error, "code");
}

Deno.test("a defined workflow answers a taken id with 409, and an unknown one with 404", async () => {
  await using app = await startApp();
  const { orders } = mount(app.node, {
    orders: define.workflow(
      "orders",
      (step: DefinedStep<unknown, { paid: void }>, _: { qty: number }) =>
        step.waitFor("paid"),
    ),
  });
  let defaults = 0;
  const handler = gateway({
    authorize: () => "ada",
    workflows: {
      orders: {
        workflow: orders,
        data: z.object({ qty: z.number().default(() => ++defaults) }),
        start: () => true,
        messages: { paid: { send: () => true } },
      },
    },
  });
  const api = client<typeof handler>("http://app.test", {
    // Each request arrives twice.
    async fetch(url, init) {
      await (await handler(new Request(url, init))).text();
      return handler(new Request(url, init));
    },
  });
  const statusOf = async (call: Promise<unknown>): Promise<unknown> =>
    Reflect.get(await assertRejects(() => call, Error), "status");
  const id = await api.orders.start({ qty: 1 }, { id: "a" });
  assertEquals(await statusOf(api.orders.start({ qty: 2 }, { id: "a" })), 409);
  assertEquals(
    await statusOf(api.orders.run(`${id}b`).send("paid", null)),
    404,
  );
  // A retry is no conflict, although the schema gives it another default.
  assert(await orders.get(await api.orders.start({})));
});

Deno.test("a client sees the progress of its run", async () => {
  await using app = await startApp();
  const exports = app.node.use(
    "exports",
    workflow(async (step) => {
      step.progress({ page: 1 });
      await step.waitFor("never");
    }),
  );
  const handler = gateway({
    authorize: () => "ada",
    workflows: { exports: { workflow: exports, start: () => true } },
  });
  const api = client<typeof handler>("http://app.test", {
    fetch: (url, init) => handler(new Request(url, init)),
  });
  const run = api.exports.run(await api.exports.start());
  await eventually(async () => "progress" in await run.get());
  assertEquals((await run.get()).progress, { page: 1 });
});

Deno.test("a client starts a run once, sends to it once, and gets its result", async () => {
  await using app = await startApp();
  const { expenses, clientOf } = officeOf(app);
  const [ada, boss] = [clientOf("ada").expenses, clientOf("boss").expenses];
  for (const options of [{}, { id: "2031/taxi" }]) {
    const id = await ada.start(12, options);
    assertEquals(await ada.run(id).get(), {
      id,
      state: "running",
      result: null,
    });
    const result = ada.run(id).result();
    assertEquals(await ada.run(id).send("note", "a taxi"), true);
    await boss.run(id).send("verdict", true);
    assertEquals(await result, "12 for a taxi,nothing else");
    assertEquals(await ada.run(id).send("note", "late"), false);
  }
  assertEquals((await Array.fromAsync(expenses.list("done"))).length, 2);
});

Deno.test("the refusal of an id names its limits", async () => {
  await using app = await startApp();
  const { expenses } = officeOf(app).clientOf("ada");
  for (const id of ["", "x".repeat(129)]) {
    await assertRejects(() => expenses.start(1, { id }), Error, "1 to 128");
  }
  await expenses.start(1, { id: "x".repeat(128) });
});

Deno.test("only listed messages reach a run, and only from users who may reach it", async () => {
  await using app = await startApp();
  const { expenses, clientOf, handler } = officeOf(app);
  const [ada, bob, boss] = [clientOf("ada"), clientOf("bob"), clientOf("boss")];
  const id = await ada.expenses.start(12, { id: "taxi" });
  assert(id !== await bob.expenses.start(12, { id: "taxi" }));
  const run = ada.expenses.run(id);
  for (
    const [code, call] of [
      ["forbidden", () => ada.expenses.start(100)],
      // @ts-expect-error -- the schema has a number
      ["invalid", () => ada.expenses.start("12")],
      ["not_found", () => ada.closed.start(12)],
      ["not_found", () => ada.closed.run(id).get()],
      ["not_found", () => bob.expenses.run(id).get()],
      ["not_found", () => bob.expenses.run(id).send("note", "mine")],
      ["not_found", () => ada.expenses.run(`${id}2`).send("note", "early")],
      // @ts-expect-error -- it is not listed
      ["not_found", () => run.send("paid", true)],
      ["forbidden", () => run.send("verdict", true)],
      // @ts-expect-error -- the schema has a boolean
      ["invalid", () => boss.expenses.run(id).send("verdict", "yes")],
    ] as const
  ) assertEquals(await codeOf(call()), code, String(call));
  await run.send("note", "a taxi");
  await boss.expenses.run(id).send("verdict", false);
  assertEquals(await codeOf(run.result()), "failed");
  const other = await ada.expenses.start(1);
  await expenses.cancel(other);
  assertEquals(await codeOf(ada.expenses.run(other).result()), "cancelled");

  const headers = { authorization: "ada" };
  const { paths } = await (await handler(
    new Request("http://app.test/openapi.json", { headers }),
  )).json();
  assertEquals(
    Object.keys(paths),
    ["", "/{id}", "/{id}/note", "/{id}/verdict"].map((path) =>
      `/workflows/expenses${path}`
    ),
  );
  const messages = { note: { send: () => true } };
  assertThrows(
    () =>
      gateway({
        authorize: () => 1,
        workflows: { a: { workflow: expenses, messages } },
      }),
    TypeError,
    "need start or get",
  );
});
