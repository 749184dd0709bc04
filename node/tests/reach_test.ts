import {
  assert,
  assertEquals,
  assertRejects,
  assertStringIncludes,
} from "@std/assert";
import { NodeUnreachableError } from "@devts/routing";
import { peerRouter } from "@devts/routing/peer";
import { RequestError, StreamError } from "../errors.ts";
import { ROUTERS, row } from "./_row.ts";
import { pass, passFor, passUntil } from "./_support.ts";
import { virtualWorld, type World } from "./_world.ts";

/** Time in which a request to an unreachable node must fail, in ms. */
const BOUND = 10_000;

async function failureOf(
  { clock }: World,
  request: Promise<unknown>,
): Promise<{ readonly error: RequestError; readonly after: number }> {
  const start = clock.now();
  const error = await assertRejects(
    () => passFor(clock, request),
    RequestError,
  );
  return { error, after: clock.now() - start };
}

for (const [name, make] of Object.entries({ peerRouter, ...ROUTERS })) {
  Deno.test(`Node over ${name}() rejects messages to an unknown node at once`, async () => {
    await using world = virtualWorld();
    const [ada] = await row(world, make());
    const { node } = ada;
    for (
      const call of [
        () => node.send("eve", "say", "hello"),
        () => node.request("eve", "add", [1]),
        () => node.send("__proto__", "say", "hello"),
      ]
    ) {
      const error = await assertRejects(call, NodeUnreachableError);
      assertStringIncludes(error.message, `"${error.id}"`);
    }
    assertEquals(node.explain("eve").isReachable, false);
    assertEquals(node.counters.sent, 0);
  });

  Deno.test(`Node over ${name}() rejects only the requests to a node that falls silent`, async () => {
    await using world = virtualWorld();
    const [ada, bob, cyd] = await row(world, make());
    const from = name === "peerRouter" ? bob : ada;
    const near = name === "peerRouter" ? ada : bob;
    const late = Promise.withResolvers<number>();
    for (const { node } of [near, cyd]) node.on("add", () => late.promise);
    const other = from.node.request(near.node.id, "add", [], {
      timeout: 60_000,
    });
    world.cut("cyd");
    const lost = from.node.request("cyd", "add", [], { timeout: 60_000 });
    const { error, after } = await failureOf(world, lost);
    assertEquals(error.reason, "lost");
    assert(after <= BOUND, `${after} ms`);
    late.resolve(7);
    assertEquals(await passFor(world.clock, other), 7);
    assert(!from.node.explain("cyd").isReachable || name !== "peerRouter");
  });
}

Deno.test("Node over peerRouter() reports why it cannot dial a member", async () => {
  await using world = virtualWorld();
  const [ada] = await row(world, peerRouter());
  assert(ada.node.members.has("cyd"));
  const error = await assertRejects(
    () => ada.node.send("cyd", "say", "hello"),
    NodeUnreachableError,
  );
  assertEquals(
    error.message,
    'Cannot reach node "cyd": no link to it (last error: no route to host)',
  );
  const { why, state, lastError } = ada.node.explain("cyd");
  assertStringIncludes(why, "the last one failed: no route to host");
  assertEquals(state, "alive");
  assertEquals(lastError?.reason, "cannot be dialled: no route to host");
});

for (const [name, make] of Object.entries(ROUTERS)) {
  Deno.test(`Node over ${name}() names the last hop of a lost packet`, async () => {
    await using world = virtualWorld();
    const [ada, , cyd] = await row(world, make());
    cyd.node.on("say", () => {});
    world.cut("cyd");
    await ada.node.send("cyd", "say", "hello");
    const after = await passUntil(
      world.clock,
      () => ada.node.counters.undelivered > 0,
    );
    assert(after <= BOUND, `${after} ms`);
    const { lastError } = ada.node.explain("cyd");
    assertStringIncludes(
      lastError?.reason ?? "",
      'a packet was lost: node "',
    );
  });

  Deno.test(`Node over ${name}() rejects a request whose reply has no route back`, async () => {
    await using world = virtualWorld();
    const [ada, bob, cyd] = await row(world, make());
    let calls = 0;
    cyd.node.on("add", () => {
      calls++;
      return new Promise<number>(() => {});
    });
    const lost = ada.node.request("cyd", "add", [], { timeout: 60_000 });
    await pass(world.clock, 100);
    assertEquals(calls, 1);
    // The only relay has left.
    const closing = bob.node.close();
    const { error, after } = await failureOf(world, lost);
    assertEquals(error.reason, "lost");
    assertStringIncludes(error.message, "it may have been handled");
    assert(after <= BOUND, `${after} ms`);
    await passFor(world.clock, closing);
  });
}

for (const [name, make] of Object.entries(ROUTERS)) {
  Deno.test(`Node over ${name}() ends a stream to a node whose relay is gone`, async () => {
    await using world = virtualWorld();
    const [ada, bob, cyd] = await row(world, make());
    const ends: Promise<unknown>[] = [];
    cyd.node.onStream("talk", (stream) => {
      ends.push(assertRejects(() => stream.receive(), StreamError));
    });
    const opening = ada.node.openStream("cyd", "talk");
    const stream = await passFor(world.clock, opening);
    ends.push(assertRejects(() => stream.receive(), StreamError));
    await passFor(world.clock, bob.node.close());
    await passFor(world.clock, Promise.all(ends), BOUND);
    assertEquals(ends.length, 2);
  });
}
