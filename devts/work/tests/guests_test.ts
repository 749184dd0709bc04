/** Handlers on a guest, which must not publish. */
import { assertEquals, assertMatch } from "@std/assert";
import { memoryStorage } from "@devts/node/storage";
import { GUEST, protocolWithGuest } from "../../../node/tests/_guests.ts";
import { pass, passFor } from "../../../node/tests/_support.ts";
import { virtualWorld } from "../../../node/tests/_world.ts";
import { jobs } from "../../jobs/mod.ts";
import { topic } from "../../topics/mod.ts";

Deno.test("publish on a guest fails its own job or message, and no other", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const protocol = protocolWithGuest({ emit: [">"], handle: [">"] });
  const start = (id: string, parts: object) => {
    const { node } = world.add(id, { protocol, ...parts });
    const pages = node.use("pages", jobs<number, void>({ attempts: 1 }));
    return { node, pages, news: node.use("news", topic<number>()) };
  };
  const server = start("ada", { storage: memoryStorage() });
  await passFor(clock, server.node.start({ listen: "memory://ada" }));
  const guest = start(GUEST, {});
  await passFor(clock, guest.node.join("memory://ada"));
  guest.pages.work((page, { publish }) => {
    if (page === 0) publish(guest.news, 7);
  });
  const consumer = guest.news.consume("print", (page, { publish }) => {
    if (page === 0) publish(guest.pages, 7);
  }, { attempts: 1 });
  await passFor(clock, consumer.ready);
  for (const page of [0, 1, 2]) {
    await passFor(clock, server.pages.add(page, { id: `${page}` }));
    await passFor(clock, server.news.publish(page));
  }
  await pass(clock, 5_000);
  const all = await passFor(
    clock,
    Promise.all(["0", "1", "2"].map((id) => server.pages.get(id))),
  );
  assertEquals(all.map((job) => job?.state), ["failed", "done", "done"]);
  assertMatch(JSON.stringify(all[0]), /this node is a guest/);
  const { consumers: [print] } = await passFor(clock, server.news.stats());
  assertEquals([print?.lag, print?.failed], [0, 1]);
});
