import { assert } from "@std/assert";
import { systemClock } from "@devts/routing/clock";
import { World } from "../../tests/_world.ts";
import { counter } from "../counter.ts";
import { log } from "../log.ts";
import { map } from "../map.ts";
import { register } from "../register.ts";
import { set } from "../set.ts";

/** Number of writes that take longer than a turn of the event loop may last. */
const MANY = 300_000;

Deno.test("writes that are awaited one by one let the event loop turn", async () => {
  const { node } = new World().add("a", { clock: systemClock() });
  const entries = node.use("entries", map<number>({ replicas: 1 }));
  const visits = node.use("visits", counter());
  const tags = node.use("tags", set());
  const last = node.use("last", register<number>());
  const lines = node.use("lines", log<number>({ maxEntries: 10 }));
  const writes: Readonly<Record<string, (i: number) => Promise<unknown>>> = {
    "map.set": (i) => entries.set("key", i),
    "map.set with ttl": (i) => entries.set("key", i, { ttl: 60_000 }),
    "map.set on all members": (i) =>
      entries.set("key", i, { durability: "members" }),
    "map.set on a quorum": (i) =>
      entries.set("key", i, { durability: "quorum" }),
    "map.delete": () => entries.delete("key"),
    "counter.add": () => visits.add(1),
    "set.add": (i) => tags.add(`${i % 10}`),
    "register.set": (i) => last.set(i),
    "log.append": (i) => lines.append(i),
  };
  for (const [name, write] of Object.entries(writes)) {
    let hasTurned = false;
    setImmediate(() => {
      hasTurned = true;
    });
    for (let i = 0; i < MANY && !hasTurned; i++) await write(i);
    assert(hasTurned, name);
  }
  await node.close();
});
