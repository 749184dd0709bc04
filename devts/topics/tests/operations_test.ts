/** Topics in virtual time, through deploys, shutdowns and backlogs. */
import {
  assert,
  assertEquals,
  assertRejects,
  assertStringIncludes,
} from "@std/assert";
import { segmentsOf } from "../../../node/objects/tests/_owner_parts.ts";
import { serviceOf } from "../admin/commands.ts";
import { PermanentError } from "../mod.ts";
import { define } from "../../define/mod.ts";
import { headClass } from "../owner/head.ts";
import { partOf } from "./_log_simulation.ts";
import { failure, headWith, report, statsOf } from "./_reports.ts";
import { MINUTE, never, range, repeated } from "./_support.ts";
import { World } from "./_world.ts";

Deno.test("few segments stay in memory, and a head that has been evicted is loaded once", async () => {
  const world = await World.start(define, {
    ids: "Aw",
    options: () => ({ idle: 2_000 }),
  });
  const { owner, clock } = world;
  const count = (): number => owner.events.counters.objects;
  for (const _ of range(0, 40)) {
    await world.settle(world.publish(owner, ["ada"], { length: 60_000 }));
    assert(count() < 6, `${count()} keys are in memory`);
  }
  await clock.passUntil(() => count() === 0, 120_000);
  const { loaded } = owner.events.counters;
  let most = 0;
  world.consume(world.at("w"), () => void (most = Math.max(most, count())));
  await clock.passUntil(() => world.attempts.length === 40);
  assertEquals([most < 6, owner.events.counters.loaded - loaded], [true, 41]);
});

Deno.test("a long backlog of one slow key delays no other", async () => {
  const world = await World.start(define, { ids: "Aw" });
  const w = world.at("w");
  for (const _ of range(0, 8)) {
    await world.settle(world.publish(w, repeated("import", 1_000)));
  }
  await world.settle(world.publish(w, ["ada"]));
  let isSlow = true;
  world.consume(w, () => isSlow && w.sleep(100));
  const isServed = (): boolean =>
    world.attempts.some(({ key }) => key === "ada");
  await world.clock.passUntil(isServed, 5_000);
  await world.clock.pass(10_000);
  assert(world.attempts.length > 80, `${world.attempts.length} have begun`);
  isSlow = false;
  await world.check();
});

Deno.test("a rolling deploy repeats no message, and loses no worker", async () => {
  let isLoaded = true;
  const world = await World.start(define, {
    ids: "ABCw",
    onStart(server, world) {
      if (server.id !== "w") world.consume(server, () => server.sleep(20));
    },
  });
  const w = world.at("w");
  const load = (async () => {
    while (isLoaded) {
      await world.publish(w, [..."abc"]).then(() => w.sleep(100));
    }
  })();
  for (const id of "ABC") {
    const { node, machine, events } = world.at(id);
    assert(await world.settle(node.drain()));
    assertEquals(events.counters.lostWorkers, 0);
    machine.crash();
    machine.restart();
    await world.clock.pass(3_000);
  }
  isLoaded = false;
  await world.settle(load);
  await world.check();
});

Deno.test("a node that closes hands a hanging message to another worker at once", async () => {
  const world = await World.start(define, { ids: "Awx" });
  const w = world.at("w");
  world.consume(w, never);
  await world.settle(world.publish(w, ["ada"]));
  await world.clock.passUntil(() => world.attempts.length > 0);
  world.consume(world.at("x"));
  await world.settle(w.node.close());
  await world.until(({ lag }) => lag === 0, 500);
  assertEquals(world.owner.events.counters.lostWorkers, 0);
});

Deno.test("three replicas restore a topic over later messages, and keep it through a failover", async () => {
  const world = await World.start(define, { ids: "ABCw" });
  const w = world.at("w");
  const fill = async (): Promise<void> => {
    for (const _ of range(0, 20)) {
      await world.settle(world.publish(w, ["ada"], { length: 20_000 }));
    }
  };
  await fill();
  const restore = await world.backUp();
  for (const _ of range(0, 5)) {
    await world.settle(w.events.publish(["undone", "x".repeat(50_000)]));
  }
  await restore();
  await fill();
  world.crash(world.owner);
  await world.clock.pass(5_000);
  world.consume(w);
  await world.check();
  assertEquals(world.attempts.length, 40);
});

Deno.test("a worker that is disposed reports through a short outage, and gives up in a long one", async () => {
  for (const outage of [6_000, Infinity]) {
    const world = await World.start(define, { ids: "Aw" });
    const { clock, network } = world;
    const w = world.at("w");
    const worker = w.events.consume("index", async (_, { key }) => {
      await w.sleep(500);
      if (key === "fails") throw new PermanentError("poison");
    });
    const key = outage < Infinity ? "fails" : "ada";
    await world.settle(world.publish(w, [key]));
    await clock.passUntil(() => worker.running === 1);
    world.cut(w);
    if (outage < Infinity) clock.after(outage, () => network.healAll());
    await world.settle(Promise.resolve(worker[Symbol.asyncDispose]()));
    if (outage < Infinity) await world.until(({ failed }) => failed === 1, 1);
    else assertStringIncludes(w.log.of("warn").join(), "will run again");
  }
});

Deno.test("a concurrency that is set also limits handlers that hang, until their default runTimeout", async () => {
  const world = await World.start(define, { ids: "A" });
  const { owner, clock, attempts } = world;
  await world.settle(world.publish(owner, [..."ab"]));
  world.consume(owner, ({ key }) => key === "a" && never(), { concurrency: 1 });
  await clock.pass(9 * MINUTE);
  assertEquals(attempts.length, 1);
  await world.until(({ lag }) => lag === 1, 2 * MINUTE);
  assertStringIncludes(owner.log.of("warn").join(), "runTimeout of 600000");
});

Deno.test("the messages of a batch that was too slow run alone, also after they were given back", async () => {
  const world = await World.start(define, { ids: "A" });
  const { owner } = world;
  await world.settle(world.publish(owner, [..."abcdefgh"]));
  const sizes: number[] = [];
  owner.events.consumeBatches("index", async ({ length }) => {
    sizes.push(length);
    await owner.sleep(2_200 * length);
  }, { runTimeout: 5_000 });
  await world.clock.passUntil(() => sizes.length > 0);
  await world.until(({ lag }) => lag === 0, 2 * MINUTE);
  assertEquals(sizes, [8, 1, 1, 1, 1, 1, 1, 1, 1]);
  assertStringIncludes(owner.log.of("warn").join(), "lower batchSize");
});

Deno.test("a dead letter that is discarded while it is retried runs no more", async () => {
  for (const when of ["ready", "running", "delayed", "before a crash"]) {
    const world = headWith({ headClass, segmentsOf }, "ada");
    await report(world, { turn: 0 });
    await report(world, { turn: 1, failed: [failure(0, null)] });
    await world.head.retry("index", 0);
    const failed = [failure(0, 1_000)];
    if (when !== "ready") await report(world, { turn: 2 });
    if (when === "delayed" || when === "before a crash") {
      await report(world, { turn: 3, failed });
    }
    if (when === "before a crash") {
      await world.clock.pass(1_000);
      assertEquals(await report(world, { turn: 4 }), [0]);
    }
    const discarded = world.call((head) => head.discard("index", 0));
    assertEquals(await world.clock.settle(discarded), 1);
    if (when === "before a crash") world.crash();
    await report(world, { turn: 5, failed });
    await world.append(partOf(["ada"]));
    await world.clock.pass(2_000);
    assertEquals(await report(world, { turn: 6 }), [1], when);
    const { retrying, error, failed: count } = await statsOf(world);
    assertEquals([retrying, error, count], [0, "", 0], when);
  }
});

Deno.test("a consumer stops at a gap among its parked messages, until a seek", async () => {
  const world = headWith({ headClass, segmentsOf }, ...repeated("ada", 5_000));
  await world.clock.pass(2_000);
  await report(world, { turn: 0 });
  await report(world, { turn: 1, failed: [failure(0, 1_000)] });
  for (const turn of [2, 3]) await report(world, { turn });
  world.crash();
  assert(world.segments.delete("segment/000000000001"));
  const handled: number[] = [];
  let done: number[] = [];
  for (let turn = 4; turn < 100; turn++) {
    if (turn === 50) {
      assertEquals(handled, range(0, 1_000));
      await world.clock.settle(world.head.skip("index", 2_000));
    }
    handled.push(...done = await report(world, { turn, done, want: 200 }));
    await world.clock.pass(100);
  }
  assertEquals(handled, [...range(0, 1_000), ...range(2_000, 5_000)]);
  const { lag, retrying } = await statsOf(world);
  assertEquals([lag, retrying], [0, 0]);
});

Deno.test("the command that publishes checks its expect", async () => {
  const world = await World.start(define, { ids: "Aw" });
  const { scope } = world.at("w").node.use("commands", serviceOf);
  const publish = (): Promise<number> =>
    world.settle(scope.request("A", "publish", {
      topic: "events",
      data: ["", ""],
      options: { expect: 0 },
    }));
  assertEquals(await publish(), 0);
  await assertRejects(publish, Error, "may have changed");
});

Deno.test("more workers than an owner takes calls start at once, and fail no call", async () => {
  const world = await World.start(define, { ids: "A" });
  const { events, log } = world.at("A");
  const workers = range(0, 1_200).map(() => events.consume("index", () => {}));
  await world.settle(Promise.all(workers.map(({ ready }) => ready)));
  assertEquals(log.of("warn").length, 0);
});

Deno.test("the workers of a node share the warning that they cannot reach the topic", async () => {
  const world = await World.start(define, { ids: "Aw" });
  const w = world.at("w");
  world.crash(world.owner);
  for (const _ of range(0, 20)) w.events.consume("index", () => {});
  await world.clock.pass(MINUTE);
  const lines = w.log.of("warn").filter((line) => line.includes("a worker of"));
  assertEquals(lines.length, 1);
});
