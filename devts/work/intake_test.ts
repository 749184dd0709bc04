import { assert, assertEquals, assertRejects } from "@std/assert";
import { Admission, gateOf } from "@devts/node/objects/internal";
import { virtualWorld } from "../../node/tests/_world.ts";
import { type Entry, Intake } from "./intake.ts";

/** Returns an intake whose owner takes ten entries in a time, in ms. `add` resolves to how an entry has ended. */
function start(timeout: number, callTime: number) {
  const world = virtualWorld();
  const { clock } = world;
  type Sent = Entry & { resolve(): void; id: number };
  const intake = world.add("a").node.use(
    "queue",
    (scope) => {
      const refusals = { errorOf: () => new Error("refused"), count() {} };
      const admission = new Admission(gateOf(scope), clock, refusals);
      return new Intake<Sent>(scope, admission, timeout, "");
    },
  );
  const sent = new Set<number>();
  let [last, isSending] = [0, false];
  async function sendAll(): Promise<void> {
    isSending = true;
    while (intake.length > 0) {
      let room = 10;
      const entries = intake.take(() => room-- > 0);
      for (const { id } of entries) sent.add(id);
      await new Promise<void>((resolve) => clock.after(callTime, resolve));
      intake.end();
      for (const entry of entries) entry.resolve();
    }
    isSending = false;
  }
  async function add(): Promise<string> {
    const [id, begun] = [last++, clock.now()];
    const entry = {
      ...Promise.withResolvers<void>(),
      id,
      items: 1,
      size: 1,
      share: 0.1,
    };
    try {
      intake.add(entry);
      if (!isSending) sendAll();
      await entry.promise;
      return "done";
    } catch (error) {
      const isUnknown = String(error).includes("may still take effect");
      assertEquals(sent.has(id), isUnknown);
      return String(error).includes("refused") ? "refused" : "timeout";
    } finally {
      assert(clock.now() - begun <= timeout + 1_000, "it has ended late");
    }
  }
  return {
    clock,
    intake,
    add,
    [Symbol.asyncDispose]: () => world[Symbol.asyncDispose](),
  };
}

Deno.test("each entry ends within its timeout, and says truthfully whether it was sent", async () => {
  await using all = start(4_000, 3_000);
  const ends = await all.clock.settle(
    Promise.all(Array.from({ length: 100 }, all.add)),
  );
  assertEquals(new Set(ends), new Set(["done", "timeout"]));
});

Deno.test("a lasting overload is refused, and leaves no backlog", async () => {
  await using all = start(30_000, 100);
  const ends: Promise<string>[] = [];
  for (let step = 0; step < 200; step++) {
    await all.clock.pass(100);
    ends.push(...Array.from({ length: 50 }, all.add));
    if (step < 10) assertEquals(all.intake.refuseEarly(), null);
  }
  await assertRejects(
    async () => await all.intake.refuseEarly(),
    Error,
    "refused",
  );
  const ended = all.clock.now();
  const counts = Object.groupBy(
    await all.clock.settle(Promise.all(ends)),
    String,
  );
  assertEquals(Object.keys(counts).sort(), ["done", "refused"]);
  assert((counts["done"]?.length ?? 0) > 1_900);
  assert(all.clock.now() - ended < 3_000);
});
