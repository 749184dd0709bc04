/** Searches from a node without features: with `search`, with `devts find`, and through the gateway. */
import {
  assert,
  assertEquals,
  assertMatch,
  assertRejects,
  assertThrows,
} from "@std/assert";
import { createNode } from "@devts/devts";
import type { Scope } from "@devts/node";
import { client } from "@devts/devts/client";
import { memoryRegisters } from "@devts/node/coordination";
import { gateway } from "@devts/devts/gateway";
import { jobs } from "@devts/devts/jobs";
import { KeyedObject, objects } from "@devts/devts/objects";
import { search, SearchError } from "@devts/devts/search";
import { sessions } from "@devts/devts/sessions";
import { memoryStorage } from "@devts/devts/storage";
import { topic } from "@devts/devts/topics";
import { workflow } from "@devts/devts/workflows";
import { createServer } from "node:http";
import { getEventListeners, once } from "node:events";
import { eventually } from "../../node/tests/_support.ts";
import { run } from "./_run.ts";

class Order extends KeyedObject {
  place(buyer: string, $time = 0): void {
    this.store.set("order", { buyer, $time });
  }
}

Deno.test("objects, runs and jobs can be found", async (test) => {
  const options = { cluster: "shop", logLevel: "none" } as const;
  await using node = createNode({ ...options, storage: memoryStorage() });
  const orders = node.use(
    "orders",
    objects(Order, {
      labels(store) {
        const order = store.get<{ buyer: string }>("order");
        if (order?.buyer === "throws") throw new Error("no buyer");
        return order;
      },
    }),
  );
  const carts = node.use("carts", objects(Order));
  const mails = node.use("mails", jobs());
  const refunds = node.use("refunds", workflow(() => {}));
  const checkout = node.use(
    "checkout",
    workflow((_, { order }: { order: string; buyer: string }) => {
      throw new Error(`no card for ${order}`);
    }, { labels: (input) => ({ ...input }) }),
  );
  const logins = node.use("logins", sessions());
  node.use("events", topic());
  const address = await node.listen("tcp://127.0.0.1:0");
  for (const [n, buyer] of ["ada", "ada", "b=\x1b[2J"].entries()) {
    await orders.get(`o${n}`).place(buyer, n);
  }
  for (const key of ["o1", "o20"]) await carts.get(key).place("ada");
  await logins.create("o1", {}, 600_000);
  await mails.add(null, { id: "o1" });
  await refunds.result(await refunds.start(undefined, { id: "o1" }));
  await checkout.start({ order: "o1", buyer: "ada" }, { id: "c" });
  await assertRejects(() => checkout.result("c"));
  await using other = createNode(options);
  await other.listen("tcp://127.0.0.1:0");
  await other.join(address);
  const cli = (...args: string[]) =>
    run("find", ...args, "--join", address, "--cluster", "shop");

  await test.step("search has keys, ids and labels, but no sessions", async () => {
    for (const asking of [node, other]) {
      assertEquals<unknown>(await search(asking, "o1"), {
        items: [
          { kind: "object", feature: "carts", key: "o1", labels: {} },
          {
            kind: "run",
            feature: "checkout",
            key: "c",
            labels: { order: "o1", buyer: "ada" },
            state: "failed",
          },
          {
            kind: "job",
            feature: "mails",
            key: "o1",
            labels: {},
            state: "waiting",
          },
          {
            kind: "object",
            feature: "orders",
            key: "o1",
            labels: { buyer: "ada" },
          },
          {
            kind: "run",
            feature: "refunds",
            key: "o1",
            labels: {},
            state: "done",
          },
        ],
        truncated: [],
        gaps: [],
      });
    }
    const { items, truncated } = await search(other, "buyer=ada", { limit: 1 });
    assertEquals(
      [items.map(({ key }) => key), truncated],
      [["c", "o1"], ["orders"]],
    );
    for (
      const text of [
        "",
        "o",
        "order=ada",
        "\0",
        "\ud800",
        "x".repeat(201),
        "x".repeat(5_000),
      ]
    ) {
      assertEquals((await search(other, text)).items, []);
    }
    await assertRejects(
      () => search(other, "o1", { signal: AbortSignal.abort() }),
      DOMException,
    );
  });

  await test.step("a further search leaves nothing on its node or its signal", async () => {
    const { signal } = new AbortController();
    // A node remembers the name of each feature that it has used.
    other.use = () => {
      throw new Error("the search uses a feature");
    };
    try {
      await search(other, "o1", { signal });
    } finally {
      Reflect.deleteProperty(other, "use");
    }
    assertEquals(getEventListeners(signal, "abort"), []);
  });

  await test.step("`find` prints them, and explains mistakes", async () => {
    const [text, page, padded, unknown, twice] = await Promise.all([
      cli("b=\x1b[2J"),
      cli("orders", "buyer=ada", "--count", "1", "--json"),
      cli("o1\r"),
      cli("order", "buyer=ada"),
      cli("orders", "buyer=ada", "buyer=bob"),
    ]);
    assertMatch(text.out, /\nobject +orders +o2 +buyer="b=\\u001b\[2J"\n$/);
    assertEquals([JSON.parse(page.out).items[0].key, page.code], ["o1", 0]);
    assertMatch(page.errors, /"orders" has more matches/);
    assertMatch(padded.errors, /Nothing was found: .* invisible characters/);
    assertMatch(unknown.errors, /did you mean orders\?/);
    assertMatch(twice.errors, /pass each label once/);
  });

  await test.step("the gateway is closed by default, and its rule forces labels", async () => {
    const verdicts: Record<string, boolean | object> = {
      admin: true,
      guest: false,
      empty: {},
      broken: { buyer: undefined },
    };
    const api = gateway({
      authorize: (request) => request.headers.get("x-user"),
      objects: {
        orders: {
          objects: orders,
          find: (buyer) => verdicts[buyer] ?? { buyer },
        },
        closed: { objects: orders },
      },
      workflows: {
        checkout: { workflow: checkout, find: (buyer) => ({ buyer }) },
        refunds: { workflow: refunds, start: () => true },
      },
      onError: () => {},
    });
    await using server = Deno.serve({
      hostname: "127.0.0.1",
      port: 0,
      onListen() {},
    }, api);
    const url = `http://127.0.0.1:${server.addr.port}`;
    const as = (user: string) =>
      client<typeof api>(url, { headers: { "x-user": user } });
    const { items, next } = await as("ada").orders.find({}, { limit: 1 });
    assertEquals(items, [{ key: "o1", labels: { buyer: "ada" }, time: 1 }]);
    const last = await as("admin").orders.find(
      { buyer: "ada" },
      { after: next },
    );
    assertEquals([last.items.map(({ key }) => key), last.next], [["o0"], null]);
    assertEquals((await as("eve").orders.find({}, { after: next })).items, []);
    const runs = await as("ada").checkout.findRuns({ state: "failed" });
    assertEquals(runs.items.map(Object.keys), [[
      "id",
      "state",
      "started",
      "ended",
      "labels",
    ]]);
    assertEquals(
      (await as("eve").checkout.findRuns({ order: "o1" })).items,
      [],
    );
    await assertRejects(
      () => as("ada").orders.find({ buyer: undefined as never }),
      Error,
      "where must be",
    );
    const ofAda = '/objects/orders?where={"buyer":"ada"}';
    const refusals = [
      ["eve", ofAda, 403],
      ["guest", ofAda, 403],
      ["empty", ofAda, 403],
      ["broken", ofAda, 500],
      ["admin", "/objects/closed", 404],
      ["admin", "/workflows/refunds", 405],
      ["admin", "/objects/orders", 400],
      ...["where=[", "where=[]", "buyer=ada", "limit=101", "after=!"].map((
        query,
      ) => ["ada", `/objects/orders?${query}`, 400] as const),
    ] as const;
    for (const [user, path, status] of refusals) {
      const response = await fetch(url + path, { headers: { "x-user": user } });
      assertEquals(
        response.status,
        status,
        `${user} ${path}: ${await response.text()}`,
      );
    }
    const { paths } = await (await fetch(`${url}/openapi.json`, {
      headers: { "x-user": "ada" },
    })).json();
    assertEquals(
      Object.keys(paths).filter((path) =>
        paths[path].get?.operationId.endsWith(".find")
      ),
      ["/objects/orders", "/workflows/checkout"],
    );
    const open = {
      objects: orders,
      find: () => true,
      methods: { any: () => {} },
    };
    assertThrows(
      () => gateway({ authorize: () => "ada", objects: { open } }),
      TypeError,
      "need the rule call",
    );
    const [authorize, find] = [() => "ada", () => true];
    assertThrows(
      () =>
        gateway({ authorize, objects: { carts: { objects: carts, find } } }),
      TypeError,
      "objects.carts.find needs objects with the option labels",
    );
    assertThrows(
      () =>
        gateway({
          authorize,
          workflows: { refunds: { workflow: refunds, find } },
        }),
      TypeError,
      "needs a workflow with the option labels",
    );
  });

  await test.step("the gateway aborts a search whose client leaves, and reports no failure", async () => {
    const leave = new AbortController();
    const slow = {
      hasLabels: true,
      watch() {},
      async find(_: object, { signal }: { signal: AbortSignal }) {
        leave.abort();
        await once(signal, "abort");
        signal.throwIfAborted();
      },
    };
    const api = gateway({
      authorize: () => "ada",
      objects: { slow: { objects: slow, find: () => true } },
    });
    await using http = createServer(api.node).listen(0, "127.0.0.1");
    await once(http, "listening");
    const address = http.address();
    assert(address && typeof address === "object");
    const url = `http://127.0.0.1:${address.port}/objects/slow`;
    await assertRejects(() => fetch(url, { signal: leave.signal }));
    await eventually(() => api.counters.errors.invalid === 1);
  });

  await test.step("`find` refuses a state that no run has as a label", async () => {
    const { code, errors } = await cli("checkout", "state=overdue");
    assertMatch(`${code} ${errors}`, /^2 .*devts workflows list/s);
  });

  await test.step("a partial search goes on without a server that hangs", async () => {
    await using hung = createNode({ ...options, id: "hung" });
    for (const name of ["devts.objects", "devts.labels"]) {
      hung.use(name, (scope: Scope<{ features(): never }>) => {
        scope.on("features", () => new Promise<never>(() => {}));
      });
    }
    await hung.listen("tcp://127.0.0.1:0");
    await hung.join(address);
    const { items, gaps } = await search(node, "ada", {
      partial: true,
      timeout: 9_000,
    });
    assertEquals(items.map(({ key }) => key), ["c", "o1", "o0"]);
    assertMatch(gaps[0]?.reason ?? "", /the server "hung"/);
  });

  await test.step("an object whose labels have failed is a gap", async () => {
    await orders.get("bad").place("throws");
    await assertRejects(() => search(other, "ada"), SearchError, "$error=true");
    const { items } = await search(other, "$error=true");
    assertEquals(items.map(({ key }) => key), ["bad"]);
    const { code, out, errors } = await cli("orders", "buyer=ada");
    assertMatch(`${code} ${out} ${errors}`, /^1 .*o0.*\$error=true/s);
    await orders.get("bad").place("bob");
  });

  await test.step("a feature that cannot be searched is named", async () => {
    other.use("stock", objects(Order, { registers: memoryRegisters() }));
    await assertRejects(
      () => search(other, "o1"),
      SearchError,
      'missing in "stock"',
    );
    const { items, gaps } = await search(other, "o1", { partial: true });
    assertEquals(
      [items.length, gaps.map(({ feature }) => feature)],
      [5, [
        "stock",
      ]],
    );
    const { code, out, errors } = await cli("o1");
    assertMatch(
      `${code} ${out} ${errors}`,
      /^1 .*refunds.*The search is incomplete/s,
    );
  });
});
