// deno-lint-ignore-file no-console -- prints its result

/**
 * `deno run -A examples/tests/_timeline.ts` takes the picture `docs/workflow.png` of a failed run. It needs Chromium.
 *
 * @module
 */
import { createNode } from "@devts/devts";
import { inspect } from "@devts/devts/inspect";
import { jobs } from "@devts/devts/jobs";
import { memoryStorage } from "@devts/devts/storage";
import { testClock } from "@devts/devts/testing";
import { PermanentError, workflow } from "@devts/devts/workflows";
import { setTimeout as pause } from "node:timers/promises";
import { findChromium, openPage } from "./_chromium.ts";

const PICTURE = "docs/workflow.png";
const WIDTH = 920;
const DAYS = 3 * 86_400_000;
const CREDENTIAL = crypto.randomUUID();

const fail = (time: number, error: Error) => () =>
  pause(time).then(() => Promise.reject(error));

await using node = createNode({
  cluster: "shop",
  id: "app-0",
  storage: memoryStorage(),
  logLevel: "error",
});
const charges = node.use("charges", jobs());
charges.work(() => pause(900));
const servers = node.use(
  "servers",
  workflow((step) =>
    step.do("create", { backoff: 300 }, fail(200, new Error("no capacity")))
  ),
);
const onboarding = node.use(
  "onboarding",
  workflow(async (step) => {
    await step.do("mail", () => pause(400));
    await step.waitFor("acted", { timeout: DAYS });
    await step.call("charge", charges, null);
    await step.call("provision", servers)
      .catch(() =>
        step.do("refund", fail(600, new PermanentError("the card has expired")))
      );
  }),
);
await node.start();
{
  // The wait began three days ago, and the other steps take real time.
  using clock = testClock(Date.now() - DAYS);
  await onboarding.start(undefined, { id: "ada" });
  await clock.advance(0);
}
await onboarding.send("ada", "other");
await onboarding.result("ada").catch(() => {});

const page = inspect(node, { credential: CREDENTIAL, allowActions: true });
const headers = { authorization: `Bearer ${CREDENTIAL}` };
await using server = Deno.serve(
  { hostname: "127.0.0.1", port: 0, onListen() {} },
  ({ url }) => page(new Request(url, { headers })),
);
await using browser = await openPage(
  findChromium() ?? "chromium",
  `http://127.0.0.1:${server.addr.port}/#/workflows/onboarding/ada`,
  ["--hide-scrollbars", `--window-size=${WIDTH},300`],
);
await browser.until(`document.querySelector("#timeline .bar")`);
await Deno.writeFile(
  new URL(`../../${PICTURE}`, import.meta.url),
  await browser.picture(WIDTH),
);
console.log(PICTURE);
