/** Calls of a method that the class of the owner lacks. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { isSettled, pass, passFor } from "../../tests/_support.ts";
import { virtualWorld } from "../../tests/_world.ts";
import { ObjectError } from "../mod.ts";
import { Count, starterOf } from "./_tiers.ts";

/** Enough keys for each server to own some. */
const KEYS = Array.from({ length: 20 }, (_, n) => `key ${n}`);

class NewCount extends Count {
  peek(): string {
    return this.key;
  }
}

for (const idempotencyKey of [undefined, "once"]) {
  const kind = idempotencyKey ? "a call with an idempotency key" : "a call";
  Deno.test(`${kind} fails at once if no running server has its method`, async () => {
    await using world = virtualWorld();
    const { clock } = world;
    const start = starterOf(world);
    for (const id of ["a", "b"]) await start(id, Count);
    await start("web1", NewCount);
    const { counts, log } = await start("web2", NewCount);
    await pass(clock, 20_000);
    const begun = clock.now();
    const options = idempotencyKey ? { idempotencyKey } : {};
    const errors = await passFor(
      clock,
      Promise.all(KEYS.map((key) =>
        assertRejects(
          () => counts.get(key, options).peek(),
          ObjectError,
          "deploy the method to all servers that own keys",
        )
      )),
    );
    assert(clock.now() - begun < 500);
    assertEquals(
      new Set(errors.map(({ reason }) => reason)),
      new Set(["method"]),
    );
    assertEquals(log.of("warn"), []);
  });
}

for (const from of ["a web server", "the new server"]) {
  Deno.test(`a call from ${from} waits once one server has its method, and the log says so at once`, async () => {
    await using world = virtualWorld();
    const { clock } = world;
    const start = starterOf(world);
    const old = await start("old", Count);
    const updated = await start("new", NewCount);
    const { counts, log } = from === "a web server"
      ? await start("web", NewCount)
      : updated;
    await pass(clock, 60_000);
    const calls = Promise.all(KEYS.map((key) => counts.get(key).peek()));
    await pass(clock, 500);
    assertEquals(log.of("warn").length, 1);
    assert(log.of("warn")[0]?.includes('node "old" has no such method'));
    await pass(clock, 20_000);
    assertEquals(await isSettled(calls), false);
    await passFor(clock, old.node.drain());
    assertEquals(await passFor(clock, calls), KEYS);
    assertEquals(log.of("warn").length, 1);
  });
}

Deno.test("a call waits while a deploy has stopped a server, and not yet started its replacement", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const start = starterOf(world);
  const [a, b] = [await start("a", Count), await start("b", Count)];
  const { counts } = await start("web", NewCount);
  await pass(clock, 60_000);
  await passFor(clock, a.node.drain());
  await pass(clock, 15_000);
  const call = counts.get("key").peek();
  await pass(clock, 10_000);
  await start("c", NewCount);
  await passFor(clock, b.node.drain());
  assertEquals(await passFor(clock, call), "key");
});

Deno.test("a server that left long ago keeps no call waiting", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const start = starterOf(world);
  const [a] = [await start("a", Count), await start("b", Count)];
  const { counts } = await start("web", NewCount);
  await passFor(clock, a.node.drain());
  await pass(clock, 31_000);
  const call = (): Promise<string> => counts.get("key").peek();
  const error = await passFor(clock, assertRejects(call, ObjectError));
  assertEquals(error.reason, "method");
});

Deno.test("a node that closes right after a refused call leaves no timer", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const start = starterOf(world);
  const servers = [await start("a", Count), await start("b", Count)];
  const web = await start("web", NewCount);
  await pass(clock, 20_000);
  const call = (): Promise<string> => web.counts.get("key").peek();
  await passFor(clock, assertRejects(call, ObjectError));
  const refused = clock.now();
  for (const { node } of [web, ...servers]) await passFor(clock, node.close());
  assert(
    clock.now() - refused < 500,
    `${clock.now() - refused} ms would let a leaked timer end`,
  );
  assertEquals(clock.pending, 0);
});
