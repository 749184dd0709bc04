/** The workers of jobs and topics: on servers that stop, and with an owner that is slow. */
import { assertEquals } from "@std/assert";
import type { Node } from "@devts/node";
import { databaseStorage } from "@devts/node/internal";
import { VirtualClock } from "@devts/routing/testing";
import { MemoryDatabase } from "../../../node/database/_memory.ts";
import { pass, passFor } from "../../../node/tests/_support.ts";
import { virtualWorld } from "../../../node/tests/_world.ts";
import { jobs } from "../../jobs/mod.ts";
import { topic } from "../../topics/mod.ts";
import { OwnerCalls } from "./owner_calls.ts";

type Storage = ReturnType<typeof databaseStorage>;
/** Starts a worker, and resolves to a function that gives it work. */
type Serve = (
  node: Node,
  storage: Storage,
  handler: () => Promise<void>,
) => Promise<() => Promise<unknown>>;

const KINDS: Readonly<Record<string, Serve>> = {
  async job(node, storage, handler) {
    const queue = node.use("work", jobs({ storage }));
    await queue.ready;
    queue.work(handler);
    return () => queue.add(1);
  },
  async message(node, storage, handler) {
    const events = node.use("work", topic({ storage }));
    await events.consume("all", handler).ready;
    return () => events.publish(1);
  },
};

for (const [kind, serve] of Object.entries(KINDS)) {
  Deno.test(`a ${kind} that outlasts each drain runs at once on the next server, and never counts as a crash`, async () => {
    await using world = virtualWorld();
    const { clock } = world;
    const database = new MemoryDatabase(clock, 5);
    const storage = databaseStorage("test", (one) => database.connect(one));
    let attempts = 0;
    const hang = (): Promise<void> => (attempts++, new Promise(() => {}));
    for (let n = 1; n <= 12; n++) {
      const { node } = world.add(`server${n}`);
      await passFor(clock, node.listen(`memory://server${n}`));
      const add = await passFor(clock, serve(node, storage, hang));
      if (n === 1) await passFor(clock, add());
      await pass(clock, 1_000);
      assertEquals(attempts, n);
      await passFor(clock, node.drain({ timeout: 1_000 }));
    }
  });

  Deno.test(`deploys do not restart the lease of a dead worker, so its ${kind} runs again`, async () => {
    await using world = virtualWorld();
    const { clock } = world;
    const database = new MemoryDatabase(clock, 5);
    const storage = databaseStorage("test", (one) => database.connect(one));
    let attempts = 0;
    const hang = (): Promise<void> => (attempts++, new Promise(() => {}));
    const { node: dead } = world.add("dead");
    await passFor(clock, dead.listen("memory://dead"));
    const add = await passFor(clock, serve(dead, storage, hang));
    await passFor(clock, add());
    await pass(clock, 1_000);
    database.cutOff.add("dead");
    await passFor(clock, dead.close());
    const counts: number[] = [];
    for (let n = 1; n <= 4; n++) {
      const { node } = world.add(`server${n}`);
      await passFor(clock, node.listen(`memory://server${n}`));
      await passFor(clock, serve(node, storage, hang));
      await pass(clock, 9_500);
      counts.push(attempts);
      await passFor(clock, node.drain({ timeout: 1_000 }));
    }
    assertEquals(counts, [1, 1, 1, 2]);
  });

  Deno.test(`the last server waits for a worker with callOnly that stops with it, so its ${kind} runs once`, async () => {
    await using world = virtualWorld();
    const { clock } = world;
    const database = new MemoryDatabase(clock, 5);
    const start = async (id: string): Promise<[Node, Storage]> => {
      const { node } = world.add(id);
      await passFor(clock, node.listen(`memory://${id}`));
      const callOnly = id === "worker";
      return [
        node,
        databaseStorage("test", (one) => database.connect(one), callOnly),
      ];
    };
    let attempts = 0;
    const work = (): Promise<void> => {
      attempts++;
      return new Promise((resolve) => void clock.after(3_000, resolve));
    };
    const [server, storage] = await start("server");
    if (kind === "job") server.use("work", jobs({ storage }));
    else server.use("work", topic({ storage }));
    const [worker, remote] = await start("worker");
    const add = await passFor(clock, serve(worker, remote, work));
    await passFor(clock, add());
    await pass(clock, 1_000);
    const drained = Promise.all([server.drain(), worker.drain()]);
    assertEquals(await passFor(clock, drained), [true, true]);
    await passFor(clock, serve(...await start("next"), work));
    await pass(clock, 40_000);
    assertEquals(attempts, 1);
  });
}

Deno.test("a worker waits twice as long as its last call has taken, up to its lease", async () => {
  const clock = new VirtualClock();
  const calls = new OwnerCalls(clock, 24_000, (timeout) => timeout);
  const limits: number[] = [];
  for (const time of [5_000, 10_000, 20_000, 1, 1]) {
    await calls.call((limit) => {
      limits.push(limit);
      clock.tick(time);
      return Promise.resolve();
    });
  }
  assertEquals(limits, [5_000, 10_000, 20_000, 24_000, 5_000]);
});
