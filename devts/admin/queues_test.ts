import { assertEquals } from "@std/assert";
import { memoryRegisters } from "@devts/node/coordination";
import { memoryStorage } from "@devts/node/storage";
import { GUEST, protocolWithGuest } from "../../node/tests/_guests.ts";
import { passFor } from "../../node/tests/_support.ts";
import { virtualWorld } from "../../node/tests/_world.ts";
import { jobs } from "../jobs/mod.ts";
import { ClusterQueues } from "./queues.ts";

Deno.test("a guest lists the queues that it uses, and no others", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const protocol = protocolWithGuest({ emit: [">"], handle: [">"] });
  const { node } = world.add("ada", { protocol });
  const registers = memoryRegisters();
  for (const name of ["mails", "salaries"]) {
    node.use(name, jobs({ registers, storage: memoryStorage(), copies: 1 }));
  }
  await passFor(clock, node.listen("memory://ada"));
  const { node: guest } = world.add(GUEST);
  await passFor(clock, guest.join("memory://ada"));
  const mails = guest.use("mails", jobs<string>({ registers }));
  await passFor(clock, mails.add("hello"));
  const queues = guest.use("admin", (scope) => new ClusterQueues(scope));
  const all = await passFor(clock, queues.read(Promise.resolve([])));
  assertEquals(all.map(({ name, counts }) => [name, counts?.waiting]), [[
    "mails",
    1,
  ]]);
  const servers = await passFor(clock, queues.servers(1_000));
  assertEquals([...servers.keys()], ["mails"]);
});
