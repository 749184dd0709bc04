/** The workflows on the dashboard, in a browser. */
import { assertEquals, assertMatch } from "@std/assert";
import { createNode } from "@devts/devts";
import { inspect } from "@devts/devts/inspect";
import { memoryStorage } from "@devts/devts/storage";
import { testClock } from "@devts/devts/testing";
import { memory } from "@devts/devts/transport/memory";
import { PermanentError, workflow } from "@devts/devts/workflows";
import { findChromium, openPage } from "./_chromium.ts";

const chromium = findChromium();

Deno.test({
  name:
    "the dashboard names failed and blocked runs, draws their steps as text, and retries one",
  ignore: chromium === null,
}, async () => {
  const options = {
    cluster: "shop",
    logLevel: "none",
    transport: memory(),
  } as const;
  await using worker = createNode({ ...options, storage: memoryStorage() });
  await using web = createNode(options);
  let isFixed = false;
  let calls = 0;
  const orders = worker.use(
    "orders",
    workflow(async (step, input: string) => {
      const name = input === "changes" ? `name ${calls++}` : "<b>mail</b>";
      await step.do(name, () => "a secret result");
      await step.waitFor("paid", { timeout: 3 * 86_400_000 });
      step.progress("<u>packed</u>");
      await step.do("ship", () => {
        if (!isFixed) throw new PermanentError("<i>no stock</i>");
      });
    }),
  );
  await web.join(await worker.listen("memory://worker"));
  await web.ready({ members: 1 });
  {
    using clock = testClock(Date.now() - 3 * 86_400_000);
    await orders.start("a secret input", { id: "<s>7</s>" });
    await orders.start("changes");
    await clock.advance(3 * 86_400_000);
  }
  const credential = "0123456789abcdef";
  const page = inspect(web, { credential, allowActions: true });
  await using server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    // Retries also work behind a proxy that hides the host. Over plain HTTP, browsers do not say the site.
    ({ url, method, headers }) =>
      page(
        new Request(url.replace("127.0.0.1", "localhost"), {
          method,
          headers: [...headers].filter(([name]) => name !== "sec-fetch-site"),
        }),
      ),
  );
  const base = `127.0.0.1:${server.addr.port}`;
  await using browser = await openPage(
    chromium ?? "",
    `http://name:${credential}@${base}/`,
  );
  const { shows, press } = browser;
  await shows("#problems", /orders has 1 blocked run: its code.*1 failed run/s);
  await press("#problems a");
  await shows("#runs", /its history has step.do/);
  await press("#runs .tabs a", "failed");
  await press("#runs td a", "<s>7</s>");
  await shows("main", /<s>7<\/s>\s+failed.*<i>no stock<\/i>/s);
  await shows("main", /Progress\s+"<u>packed<\/u>"/);
  await shows("#timeline", /3 d.*<b>mail<\/b>.*timed out after 3 d.*ship/s);
  await browser.until(`document.querySelector(".is-waited").clientWidth > 50`);

  const path = `run?workflow=orders&id=${encodeURIComponent("<s>7</s>")}`;
  const headers = { authorization: `Bearer ${credential}` };
  const body =
    await (await page(new Request(`http://${base}/${path}`, { headers })))
      .text();
  assertMatch(body, /^(?!.*secret).*"steps"/);
  const post = new Request(`http://${base}/retry-${path}`, {
    method: "POST",
    headers,
  });
  assertEquals((await page(post)).status, 403);

  isFixed = true;
  await press("main button", "Retry");
  await press("dialog button", "Retry");
  await shows(".title", /\sdone\s/);
});
