/** Counts the work of idle servers with queues, topics and workflows, in virtual time. */
import { assertEquals, assertLess } from "@std/assert";
import { databaseStorage } from "@devts/node/internal";
import type { Clock } from "@devts/routing";
import { MemoryDatabase } from "../../../node/database/_memory.ts";
import { pass, passFor } from "../../../node/tests/_support.ts";
import { virtualWorld } from "../../../node/tests/_world.ts";
import { type Jobs, jobs } from "../../jobs/mod.ts";
import { topic } from "../../topics/mod.ts";
import { workflow } from "../../workflows/mod.ts";

const SECONDS = 20;

/** Each loop reads the clock, so the readings count the work that shares a timer. */
type Costs = Record<"timers" | "events" | "statements" | "readings", number>;

/** Returns the costs of two servers with `count` features of each kind: 30 s after their last jobs, and 90 s after. */
async function idleCosts(
  count: number,
): Promise<Record<"early" | "late", Costs>> {
  await using world = virtualWorld();
  const database = new MemoryDatabase(world.clock, 1);
  const costs = { timers: 0, events: 0, readings: 0 };
  const queues: Jobs<number, void>[] = [];
  for (const id of ["a", "b"]) {
    const clock: Clock = {
      now: () => (costs.readings++, world.clock.now()),
      soon: (callback) => world.clock.soon(callback),
      after: (delay, callback) =>
        world.clock.after(delay, () => (costs.timers++, callback())),
    };
    const storage = databaseStorage(
      "test",
      (context) => database.connect(context),
    );
    const { node } = world.add(id, { clock, storage });
    const note = (): void => void costs.events++;
    node.on("devts.heartbeats/working", note);
    for (let n = 0; n < count; n++) {
      const queue = node.use(`q${n}`, jobs<number, void>());
      if (id === "b") queue.work(() => {});
      else queues.push(queue);
      node.use(`t${n}`, topic()).consume("all", () => {});
      node.use(`w${n}`, workflow(() => Promise.resolve()));
      for (
        const name of [
          `q${n}/working`,
          `q${n}/jobs/m`,
          `t${n}/topic/m`,
          `w${n}/workflow/m`,
        ]
      ) node.on(name, note);
    }
    await passFor(world.clock, node.start({ listen: `memory://${id}` }));
  }
  await passFor(world.clock, Promise.all(queues.map((queue) => queue.add(0))));
  const after = async (time: number): Promise<Costs> => {
    await pass(world.clock, time);
    costs.timers =
      costs.events =
      costs.readings =
      database.statements =
        0;
    await pass(world.clock, 1_000 * SECONDS);
    return { ...costs, statements: database.statements };
  };
  return { early: await after(30_000), late: await after(40_000) };
}

Deno.test("further features add no timers, events or statements to idle servers", async () => {
  const [few, many] = [await idleCosts(2), await idleCosts(4)];
  for (const phase of ["early", "late"] as const) {
    assertEquals(many[phase].events, few[phase].events);
    assertEquals(many[phase].statements, 2 * SECONDS);
    // One timer is the pulse, and two are the latency of the database.
    assertLess(many[phase].timers, 2 * 3.5 * SECONDS);
  }
  // Every 5 s, each feature notes that it serves.
  const added = (many.late.readings - few.late.readings) / (2 * 6);
  assertLess(added, 0.6 * SECONDS);
});
