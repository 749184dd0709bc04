// deno-lint-ignore-file no-console -- prints its result

/**
 * `deno run -A examples/tests/_dashboard.ts` takes the picture `docs/dashboard.png` of a small, busy cluster.
 * It needs Chromium. The arguments `FILE WIDTH` take another one, as of a phone.
 *
 * @module
 */

import { createNode } from "@devts/devts";
import { inspect } from "@devts/devts/inspect";
import { jobs } from "@devts/devts/jobs";
import { KeyedObject, objects } from "@devts/devts/objects";
import { map } from "@devts/devts/state";
import { memoryStorage } from "@devts/devts/storage";
import { setTimeout as pause } from "node:timers/promises";
import { findChromium, openPage } from "./_chromium.ts";

const [PICTURE = "docs/dashboard.png", WIDTH = "920"] = Deno.args;
const VOTERS = ["app-0", "app-1", "app-2"];
const CREDENTIAL = crypto.randomUUID();
/** Time for which a backlog grows before the page opens, and for which the page then measures rates, in ms. */
const GROWING = 170_000;
const MEASURING = 5_000;

class Room extends KeyedObject {
  say(line: string): void {
    this.store.set("last", { line, at: new Date() });
    this.store.set("lines", (this.store.get<number>("lines") ?? 0) + 1);
  }
}

/** Starts a server of a shop. */
async function serve(id: string, ...others: string[]) {
  const node = createNode({ cluster: "shop", id, logLevel: "error" });
  const data = { voters: VOTERS, storage: memoryStorage() };
  const prices = node.use("prices", map<number>());
  const rooms = node.use("rooms", objects(Room, data));
  const mails = node.use("mails", jobs<string>({ ...data, attempts: 2 }));
  mails.work(async (to) => {
    await pause(500);
    if (to.includes("@")) return;
    // A stack would put the paths of this machine into the picture.
    throw Object.assign(new Error("no such address"), { stack: "" });
  });
  const images = node.use("images", jobs<number>(data));
  images.work(() => pause(4_000), { concurrency: 1 });
  node.on("order.new", () => {});
  node.on("price", () => 3);
  const page = inspect(node, { credential: CREDENTIAL });
  const address = await node.listen("tcp://127.0.0.1:0");
  await node.join(...others);
  return { node, address, page, prices, rooms, mails, images };
}

/** Returns a picture of a whole page, as a PNG. */
async function pictureOf(url: string): Promise<Uint8Array> {
  const chromium = findChromium();
  if (chromium === null) {
    throw new Error("Cannot take the picture: install Chromium");
  }
  const flags = ["--hide-scrollbars", `--window-size=${WIDTH},800`];
  await using browser = await openPage(chromium, url, flags);
  await pause(MEASURING);
  await browser.until(
    `((key) => key && (key.click(), true))([...document.querySelectorAll(".key")].find((one) => one.textContent === "lobby"))`,
  );
  await browser.until(`document.querySelector("#rows td")`);
  return await browser.picture(Number(WIDTH));
}

const first = await serve("app-0");
const all = [first];
for (const id of VOTERS.slice(1)) all.push(await serve(id, first.address));
await Promise.all(
  all.flatMap((
    { rooms, mails, images },
  ) => [rooms.ready, mails.ready, images.ready]),
);
await first.prices.set("tea", 3);
await first.mails.add("ada", { id: "welcome-ada" });

let isBusy = true;
const work = all.map(async ({ node, rooms, mails, images }) => {
  for (let i = 0; isBusy; i++) {
    await node.emit("order.new", i);
    await node.call("price", "tea");
    await rooms.get(i % 2 ? "lobby" : "support").say("hello");
    if (i % 12 === 0) await mails.add("bob@example.com");
    if (i % 16 === 0) await images.add(i);
    await pause(70);
  }
});
const options = { hostname: "127.0.0.1", port: 0, onListen() {} };
// Only a page with a credential has the button for failed jobs.
const server = Deno.serve(options, (request) => {
  const headers = { authorization: `Bearer ${CREDENTIAL}` };
  return first.page(new Request(request.url, { headers }));
});
await pause(GROWING);
const picture = await pictureOf(`http://127.0.0.1:${server.addr.port}/`);
await Deno.writeFile(
  new URL(PICTURE, new URL("../../", import.meta.url)),
  picture,
);
console.log(PICTURE);
isBusy = false;
await Promise.all([...work, server.shutdown()]);
for (const { node } of all) await node.close();
