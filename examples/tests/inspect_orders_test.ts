/** A support team traces and repairs orders on the dashboard, in a browser. */
import { assertEquals } from "@std/assert";
import { createNode } from "@devts/devts";
import { mount } from "@devts/devts/define";
import { inspect } from "@devts/devts/inspect";
import { memoryStorage } from "@devts/devts/storage";
import { purchaseOf, shop } from "../demo/demo_orders.ts";
import { findChromium, openPage } from "./_chromium.ts";

const chromium = findChromium();

Deno.test({
  name: "the dashboard says what happened to an order",
  ignore: chromium === null,
}, async (test) => {
  await using node = createNode({
    cluster: "shop",
    logLevel: "none",
    storage: memoryStorage(),
  });
  const app = mount(node, shop);
  await node.start();
  for (const purchase of [16, 17, 20, 23].map(purchaseOf)) {
    await app.orders.get(purchase.order).place(purchase);
  }
  const credential = "0123456789abcdef";
  const handler = inspect(node, { credential, allowActions: true });
  let actionsPass = Promise.resolve();
  await using server = Deno.serve({
    hostname: "127.0.0.1",
    port: 0,
    onListen() {},
  }, async (request) => {
    if (request.method === "POST") await actionsPass;
    return await handler(request);
  });
  await using browser = await openPage(
    chromium ?? "",
    `http://name:${credential}@127.0.0.1:${server.addr.port}/devts/`,
  );
  const { shows, press, type, until } = browser;
  await shows("#problems", /1 failed run.*1 failed job.*1 dead letter/s);

  await test.step("the keyboard leads from the search to the object, its run and its failed job", async () => {
    await type("/order-17\r");
    await shows("#matches", /object of orders/);
    await press('#matches a[href^="#/objects"]');
    await shows("main", /customer linus.*linus@example.com.*#1\s+"paid"/s);
    await press('#related a[href^="#/workflows"]');
    await shows(
      "main",
      /failed.*customer linus.*"charged":2500.*out of paper.*Input/s,
    );
    await press("#timeline a", "job of parcels");
    await shows("main", /checkout \/ order-17.*out of paper.*"cents": 2500/s);
  });

  await test.step("its address opens the same page", async () => {
    await until(`(document.body.replaceChildren(), location.reload(), true)`);
    await shows("#facts", /checkout \/ order-17/);
  });

  await test.step("a retry of the job asks first, and lets the run finish", async () => {
    await press("main button", "Retry");
    await shows("dialog", /continues a failed run.*order-17/s);
    // The focus begins on the button that does nothing.
    await type("\r");
    await until(`!document.querySelector("dialog")`);
    assertEquals((await app.checkout.get("order-17"))?.state, "failed");
    await press("main button", "Retry");
    await press("dialog button", "Retry");
    await shows(".title", /done/);
    await press("#facts a", "order-17");
    await shows("main", /order-17\s+done.*Result.*DHL-17/s);
  });

  await test.step("a waiting run gets a message, also if the dialog is closed meanwhile", async () => {
    await type("/customer=ada\r");
    await press('#matches a[href^="#/workflows"]', "order-20");
    await press("main button", "Send message");
    const { promise, resolve } = Promise.withResolvers<void>();
    actionsPass = promise;
    try {
      await press("dialog button", "Send message");
      await press("dialog button", "Close");
      await until(`!document.querySelector("dialog")`);
    } finally {
      resolve();
    }
    await shows("#result", /The message was sent/);
    await shows("main", /order-20\s+done/);
  });

  await test.step("once the dead letter is discarded, no problem is left", async () => {
    await press("header a", "Application");
    await press("#problems a", "texts");
    await shows("main", /order-23.*no such phone number/s);
    await press("td button", "Discard");
    await press("dialog button", "Discard");
    await shows("main", /There are no dead letters/);
    await press("header a", "Application");
    await shows("#problems", /No problems/);
  });
});
