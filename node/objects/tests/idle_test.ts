/** What a cluster does while nobody uses its objects. */
import { assert, assertEquals } from "@std/assert";
import type { Clock } from "@devts/routing";
import { pass, passFor, passUntil } from "../../tests/_support.ts";
import { virtualWorld } from "../../tests/_world.ts";
import { type Coordination, coordination } from "../../coordination/mod.ts";
import { memoryStorage } from "../../storage/mod.ts";
import { KeyedObject, type Objects, objects } from "../mod.ts";

class Note extends KeyedObject {
  write(text: string): void {
    this.store.set("text", text);
  }
  read(): string {
    return this.store.get("text") ?? "";
  }
}

Deno.test("idle nodes with objects in memory set a few timers a second", async () => {
  await using world = virtualWorld();
  const voters = ["a", "b", "c"];
  let timers = 0;
  const clock: Clock = {
    now: () => world.clock.now(),
    soon: (callback) => world.clock.soon(callback),
    after: (delay, callback) =>
      world.clock.after(delay, () => {
        timers++;
        callback();
      }),
  };
  const notes: Objects<Note>[] = [];
  for (const id of voters) {
    const { node } = world.add(id, { clock });
    await passFor(world.clock, node.listen(`memory://${id}`));
    if (id !== "a") await passFor(world.clock, node.join("memory://a"));
    const votes = node.use(
      "votes",
      coordination({ voters, storage: memoryStorage() }),
    );
    const storage = memoryStorage();
    notes.push(
      node.use("notes", objects(Note, { coordination: votes, storage })),
    );
  }
  await passFor(world.clock, Promise.all(notes.map(({ ready }) => ready)));
  await pass(world.clock, 30_000);
  const keys = Array.from({ length: 30 }, (_, n) => `note ${n}`);
  await passFor(
    world.clock,
    Promise.all(keys.map((key) => notes[0]?.get(key).read())),
  );
  timers = 0;
  await pass(world.clock, 20_000);
  assert(notes.every(({ counters }) => counters.objects > 0));
  const rate = timers / 20 / voters.length;
  assert(rate < 6, `${rate.toFixed(1)} timers a second`);
});

Deno.test("idle keys are evicted, and cause no rounds of the voters", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const voters = ["a", "b", "c"];
  const votes: Coordination[] = [];
  const notes: Objects<Note>[] = [];
  for (const id of voters) {
    const { node } = world.add(id);
    await passFor(clock, node.listen(`memory://${id}`));
    if (id !== "a") await passFor(clock, node.join("memory://a"));
    const storage = memoryStorage();
    const one = node.use("votes", coordination({ voters, storage }));
    votes.push(one);
    notes.push(
      node.use("notes", objects(Note, { coordination: one, storage })),
    );
  }
  const rounds = (): number =>
    votes.reduce((sum, { counters }) => sum + counters.rounds, 0);
  const inMemory = (): number =>
    notes.reduce((sum, { counters }) => sum + counters.objects, 0);
  await passFor(clock, Promise.all(notes.map(({ ready }) => ready)));
  await pass(clock, 30_000);
  const before = rounds();
  assert(before > 0, "the voters have not agreed on the owners");

  const [first] = notes;
  assert(first);
  const keys = Array.from({ length: 1_000 }, (_, n) => `note ${n}`);
  const writes = keys.map((key) => first.get(key).write(key));
  await passFor(clock, Promise.all(writes));
  assertEquals(inMemory(), keys.length);
  await passUntil(clock, () => inMemory() === 0, 120_000);
  await pass(clock, 600_000);
  assertEquals([inMemory(), rounds()], [0, before]);

  const reads = keys.map((key) => first.get(key).read());
  assertEquals(await passFor(clock, Promise.all(reads)), keys);
});

Deno.test("a new server gets its share of idle keys after 5 s, also if timers are late", async () => {
  await using world = virtualWorld();
  const late: Clock = {
    now: () => world.clock.now(),
    soon: (callback) => world.clock.soon(callback),
    after: (delay, callback) =>
      world.clock.after(delay === 100 ? 700 : delay, callback),
  };
  const voters = ["a", "b", "c"];
  const notes: Objects<Note>[] = [];
  for (const id of [...voters, "d"]) {
    const { node } = world.add(id, { clock: late });
    await passFor(world.clock, node.listen(`memory://${id}`));
    if (id !== "a") await passFor(world.clock, node.join("memory://a"));
    const options = { voters, storage: memoryStorage() };
    notes.push(node.use("notes", objects(Note, options)));
    if (id === "c") {
      await passFor(world.clock, Promise.all(notes.map((one) => one.ready)));
      await pass(world.clock, 30_000);
    }
  }
  const time = await passUntil(
    world.clock,
    () => (notes.at(-1)?.counters.ownedPartitions ?? 0) > 0,
  );
  assert(time < 8_000, `${time} ms`);
});
