/** Each rule of `README.md` has a scenario in virtual time, and a planted fault that the scenario must find. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import {
  importMutant,
  type Mutation,
} from "../../../node/coordination/tests/_mutant.ts";
import { segmentsOf } from "../../../node/objects/tests/_owner_parts.ts";
import { readTasks, type Report } from "../messages.ts";
import { topic } from "../mod.ts";
import { headClass } from "../owner/head.ts";
import {
  type HeadParts,
  HeadWorld,
  partOf,
  runLog,
} from "./_log_simulation.ts";
import { assertRefuses, never, range, repeated } from "./_support.ts";
import { runWindow } from "./_window_simulation.ts";
import { type Create, type Server, World } from "./_world.ts";

/** The code under test. */
interface Parts extends HeadParts {
  readonly topic: Create;
}

type Check = (parts: Parts) => Promise<void>;

/** Runs seeds of the log. A fault must show in one of them. */
const crashingLog: Check = async (parts) => {
  for (let seed = 1; seed <= (parts === REAL ? 1 : 50); seed++) {
    await runLog(parts, seed);
  }
};

/** Sends a report of a worker to a head. Resolves to the positions that it gets. */
async function report(
  world: HeadWorld,
  fields: Pick<Report, "turn"> & Partial<Report>,
): Promise<number[]> {
  const grant = await world.clock.settle(world.call((head) =>
    head.exchange({
      ...{ consumer: "index", from: "start", worker: "a/1", isNew: false },
      ...{ done: [], failed: [], held: [], want: 10, slots: 10, lease: 30_000 },
      fence: 2_000,
      isBlocking: false,
      ...fields,
    })
  ));
  assert(typeof grant === "object");
  return readTasks(grant.tasks).map(({ position }) => position);
}

/** Returns a head with a message for each of some keys. */
function headWith(parts: Parts, ...keys: string[]): HeadWorld {
  const world = new HeadWorld(parts, 1);
  for (let at = 0; at < keys.length; at += 500) {
    world.append(partOf(keys.slice(at, at + 500)));
  }
  return world;
}

/** Lets `w` earn messages in advance, and makes its later handlers slow. Resolves once it holds a long run. */
async function prefetching(parts: Parts): Promise<World> {
  const world = await World.start(parts.topic);
  const w = world.at("w");
  await world.settle(world.publish(w, repeated("ada", 200)));
  world.consume(w, ({ position }) => position >= 100 && w.sleep(100));
  await world.clock.passUntil(() => world.attempts.length > 101);
  world.consume(world.at("x"));
  return world;
}

/** Checks that `w` has started nothing since `x` got its key. */
function assertFenced({ attempts }: World): void {
  const ids = attempts.map(({ server }) => server.id).join("");
  assert(/^w+x+$/.test(ids), ids);
}

/** Lets the owner commit while a server gets no answer, and then kills it. */
async function loseReply(
  world: World,
  to: Server,
  act: () => unknown,
): Promise<void> {
  const { owner, network, clock } = world;
  network.cut(owner.id, to.id, "one-way");
  act();
  await clock.pass(200);
  world.crash(owner);
  await clock.pass(10_000);
}

const RULES: Readonly<Record<string, readonly [Check, Mutation]>> = {
  "1: a segment commits before the index names it": [crashingLog, {
    file: "log.ts",
    code: "await this.#put(cuts);\n    this.#name(cuts);",
    fault: "this.#put(cuts).catch(() => {});\n    this.#name(cuts);",
  }],
  "2: a segment is deleted after the index has dropped it": [crashingLog, {
    file: "log.ts",
    code: "if (!await committed()) return;",
    fault: "",
  }],
  "3: a head that has ended writes no segment": [crashingLog, {
    file: "segments.ts",
    code: "check();\n          return use(store);",
    fault: "return use(store);",
  }],
  "4: a segment replaces what is left under its key": [crashingLog, {
    file: "segments.ts",
    code: "store.set(ROW, bytes)",
    fault: "void (store.get(ROW) ?? store.set(ROW, bytes))",
  }],
  "5: a large batch is named only if its position is still free": [
    crashingLog,
    { file: "log.ts", code: "this.end === batch.first && ", fault: "" },
  ],
  "6: a retried call appends nothing": [
    async (parts) => {
      const world = await World.start(parts.topic);
      const w = world.at("w");
      await loseReply(
        world,
        w,
        () => world.publish(w, ["ada"], { length: 40_000 }),
      );
      await world.checkLog();
    },
    { file: "last_calls.ts", code: "last.call >= call", fault: "false" },
  ],
  "6: that also holds once its batch is sealed": [
    async (parts) => {
      const world = new HeadWorld(parts, 1);
      const append = (): unknown =>
        world.head.append(["a", 1], [partOf(["ada"])]);
      append();
      await world.clock.settle(
        world.append(partOf(["bob"], { length: 6_000 })),
      );
      await world.clock.pass(1_000);
      world.crash();
      assertEquals(await append(), [0]);
    },
    { file: "head.ts", code: "calls.seal(end);", fault: "" },
  ],
  "7: times never fall": [crashingLog, {
    file: "log.ts",
    code: "Math.max(Math.floor(now), last)",
    fault: "Math.floor(now)",
  }],
  "8: ids outlast a seal and a failover": [crashingLog, {
    file: "head.ts",
    code: "ids.seal(end);",
    fault: "",
  }],
  "9: publishers wait while the tail is long": [
    async (parts) => {
      const world = new HeadWorld(parts, 1);
      world.stalledUntil = 1_000;
      const append = (): unknown =>
        world.append(partOf(["ada"], { length: 4_000 }));
      assertEquals(await range(0, 200).map(append).at(-1), null);
      await world.clock.pass(5_000);
      assert(await append());
    },
    { file: "log.ts", code: "MAX_TAIL = 64", fault: "MAX_TAIL = Infinity" },
  ],
  "10: a missing segment trims the log up to it": [
    async (parts) => {
      const world = new HeadWorld(parts, 1);
      for (const n of range(0, 10)) {
        world.append(partOf([`${n}`], { length: 4_000 }));
      }
      await world.clock.pass(2_000);
      world.crash();
      assert(world.segments.delete("segment/000000000001"));
      const { before, start } = await world.clock.settle(world.head.read(2));
      assertEquals([before, start, world.log.of("warn").length], [null, 4, 1]);
    },
    { file: "log.ts", code: "index.dropThrough(segment.number);", fault: "" },
  ],
  "11: a node has one call of publish under way": [
    async (parts) => {
      const world = await World.start(parts.topic);
      const w = world.at("w");
      const large = world.publish(w, ["ada"], { length: 40_000 });
      await world.clock.pass(1);
      await world.settle(Promise.all([large, world.publish(w, ["ada"])]));
      await world.checkLog();
    },
    { file: "publisher.ts", code: "if (!this.#isSending) ", fault: "" },
  ],
  "12: expect refuses what the tail cannot prove": [
    async (parts) => {
      const world = headWith(parts, "ada");
      for (const _ of range(0, 5)) {
        world.append(partOf(["bob"], { length: 4_000 }));
      }
      await world.clock.pass(2_000);
      assertEquals(await world.append([partOf(["ada"])[0], 0]), ["conflict"]);
    },
    { file: "log.ts", code: "from < this.#index.end || ", fault: "" },
  ],
  "13: a cursor names the generation of the message before it": [
    async (parts) => {
      const world = await World.start(parts.topic, { ids: "A" });
      const { events } = world.at("A");
      const publish = (): Promise<string> =>
        world.settle(
          events.publish(["", ""]).then(() => events.cursorAt("end")),
        );
      const kept = await publish();
      const restore = await world.backUp();
      const replaced = await publish();
      await restore();
      await publish();
      await world.settle(events.cursorAt({ after: kept }));
      const next = events.read({ after: replaced }).next();
      await world.settle(assertRefuses("diverged", next));
    },
    { file: "cursor.ts", code: "(expected ?? before)", fault: "before" },
  ],
  "14: a key has one worker at a time": [
    async (parts) => {
      const world = headWith(parts, "ada", "ada");
      assertEquals(await report(world, { turn: 0, want: 1, slots: 1 }), [0]);
      assertEquals(await report(world, { turn: 0, worker: "b/1" }), []);
    },
    { file: "window.ts", code: "this.ready.delete(chain);", fault: "" },
  ],
  "15: a failure stops the later messages of its key": [
    async (parts) => {
      const world = await World.start(parts.topic, { ids: "A" });
      await world.settle(world.publish(world.owner, repeated("ada", 5)));
      world.consume(world.owner, ({ position, attempt }) => {
        if (position === 1 && attempt === 1) throw new Error("not yet");
      });
      await world.check();
    },
    {
      file: "lanes.ts",
      code: "blocked.has(record.key);",
      fault: "false;",
    },
  ],
  "16: leases are committed, so a failover alone repeats nothing": [
    async (parts) => {
      const world = await World.start(parts.topic);
      const w = world.at("w");
      world.consume(w, () => w.sleep(8_000));
      await world.settle(world.publish(w, ["ada"]));
      await world.clock.passUntil(() => world.attempts.length > 0);
      world.consume(world.at("x"));
      world.crash(world.owner);
      await world.clock.pass(10_000);
      await world.check();
    },
    {
      file: "group_rows.ts",
      code: "if (lease) leased(entry, lease);",
      fault: "",
    },
  ],
  "17: a report lists all that its worker holds": [
    async (parts) => {
      const world = headWith(parts, "ada");
      assertEquals(await report(world, { turn: 0 }), [0]);
      assertEquals(await report(world, { turn: 1 }), [0], "its reply was lost");
    },
    { file: "group.ts", code: "!held.has(entry.position)", fault: "false" },
  ],
  "18: a late report changes nothing": [
    async (parts) => {
      const world = headWith(parts, "ada");
      assertEquals(await report(world, { turn: 1 }), [0]);
      world.crash();
      await report(world, { turn: 0, want: 0, slots: 0 });
      assertEquals(await report(world, { turn: 0, worker: "b/1" }), []);
    },
    { file: "group.ts", code: "report.turn <= lease.turn", fault: "false" },
  ],
  "19: a worker starts handlers only soon after a report": [
    async (parts) => {
      const world = await World.start(parts.topic);
      const [w, x] = [world.at("w"), world.at("x")];
      await world.settle(world.publish(w, repeated("ada", 5)));
      world.consume(w, () => w.sleep(100));
      await world.clock.passUntil(() => world.attempts.length > 1);
      w.isHit = true;
      w.machine.stall(20_000);
      world.consume(x);
      await world.clock.pass(25_000);
      assertFenced(world);
      await world.check();
    },
    { file: "lanes.ts", code: "now >= this.startsUntil", fault: "false" },
  ],
  "20: the keys of a worker that seems to have exited wait that long": [
    async (parts) => {
      const world = await prefetching(parts);
      world.cut(world.at("w"), "links");
      await world.clock.pass(20_000);
      assertFenced(world);
    },
    { file: "group.ts", code: "(lease.end, lease.fenceEnd)", fault: "(0)" },
  ],
  "21: a lease expires although its head is idle": [
    async (parts) => {
      const options = (): object => ({ idle: 2_000 });
      const world = await World.start(parts.topic, { options });
      const w = world.at("w");
      world.consume(w, never);
      await world.settle(world.publish(w, ["ada"]));
      await world.clock.passUntil(() => world.attempts.length > 0);
      world.consume(world.at("x"));
      await world.clock.pass(100);
      world.cut(w);
      await world.clock.passUntil(() => world.attempts.length > 1, 15_000);
    },
    { file: "head.ts", code: "now + idle / 2", fault: "Infinity" },
  ],
  "22: if a woken worker stays silent, all wake": [
    async (parts) => {
      const world = await World.start(parts.topic);
      for (const id of "wx") {
        world.consume(world.at(id));
        await world.clock.pass(1_000);
      }
      world.crash(world.at("w"));
      await world.clock.pass(1_000);
      await world.settle(world.publish(world.owner, ["ada"]));
      await world.clock.passUntil(() => world.attempts.length > 0, 1_000);
    },
    { file: "wakes.ts", code: "  onSilence();", fault: "" },
  ],
  "23: a message that crashes its workers is delivered alone": [
    async (parts) => {
      const world = await World.start(parts.topic, {
        ids: "Aw",
        onStart(server, world) {
          if (server.id !== "w") return;
          world.consume(server, async ({ position }) => {
            await server.sleep(position === 3 ? 10 : 50);
            if (position === 3) world.crash(server, 1_000);
            if (!server.machine.running) await never();
          }, { attempts: 1 });
        },
      });
      await world.settle(world.publish(world.owner, [..."abcdef"]));
      await world.until(({ lag }) => lag === 0, 300_000);
      const dead = world.owner.events.consumer("index").failed();
      const all = await world.settle(Array.fromAsync(dead));
      assertEquals(all.map(({ position }) => position), [3]);
    },
    { file: "window.ts", code: "SUSPECT = 2", fault: "SUSPECT = Infinity" },
  ],
  "24: a blocked key is parked, also through a failover": [
    async (parts) => {
      const world = await World.start(parts.topic, { ids: "ABCw" });
      const w = world.at("w");
      for (const _ of range(0, 5)) {
        await world.settle(world.publish(w, [...repeated("ada", 900), "bob"]));
      }
      let isBroken = true;
      world.consume(w, ({ position }) => {
        if (isBroken && position === 0) throw new Error("not yet");
      });
      await world.until(({ lag }) => lag === 4_500, 5_000);
      world.crash(world.owner);
      await world.clock.pass(5_000);
      isBroken = false;
      await world.check();
    },
    {
      file: "group_rows.ts",
      code: "window.setParked(row.slice(prefix.length), parked);",
      fault: "",
    },
  ],
  "24: its messages come back once, and in order": [
    async (parts) => {
      for (let seed = 1; seed <= (parts === REAL ? 1 : 20); seed++) {
        await runWindow(parts, seed);
      }
    },
    { file: "window.ts", code: " || position < from", fault: "" },
  ],
  "25: no message is dropped if the dead letters are full": [
    async (parts) => {
      const world = headWith(parts, ...repeated("", 10_001));
      let got: number[] = [];
      for (let turn = 0; turn === 0 || got.length > 0; turn++) {
        const failed = got.map((position) => ({
          position,
          attempts: 1,
          error: "",
          delay: null,
        }));
        got = await report(world, { turn, failed, want: 200, slots: 200 });
        if (got.length === 0) got = await report(world, { turn: ++turn });
      }
      const { consumers: [index] } = await world.clock.settle(
        world.head.stats(),
      );
      assertEquals([index?.failed, index?.lag], [10_000, 1]);
    },
    { file: "group.ts", code: "return hasRoom;", fault: "return true;" },
  ],
  "26: retention never passes a consumer": [
    async (parts) => {
      const options = (): object => ({ maxAge: 1_000 });
      const world = await World.start(parts.topic, { ids: "A", options });
      const { owner } = world;
      await world.settle(owner.events.consumer("index").seek("start"));
      await world.settle(world.publish(owner, ["ada"]));
      await world.clock.pass(10_000);
      world.consume(owner);
      await world.check();
    },
    {
      file: "retention.ts",
      code: " || consumers.floor < oldest.end",
      fault: "",
    },
  ],
  "27: the topic stores its retention": [
    async (parts) => {
      const options = (id: string): object =>
        id === "w" ? { maxAge: Infinity } : {};
      const world = await World.start(parts.topic, { options });
      world.crash(world.at("w"));
      world.crash(world.owner);
      const { maxAge } = await world.settle(world.at("x").events.stats());
      assertEquals(maxAge, Infinity);
    },
    {
      file: "retention.ts",
      code: "...retention,\n      ...stored,",
      fault: "...retention,",
    },
  ],
  "28: a restore ends all leases": [
    async (parts) => {
      const world = await World.start(parts.topic, { ids: "Awx" });
      const w = world.at("w");
      world.consume(w, () => w.sleep(1_000));
      await world.settle(world.publish(w, ["ada"]));
      await world.clock.passUntil(() => world.attempts.length > 0);
      const restore = await world.backUp();
      await world.until(({ lag }) => lag === 0);
      world.cut(w);
      world.consume(world.at("x"));
      await restore();
      await world.until(({ lag }) => lag === 0, 5_000);
    },
    { file: "backup.ts", code: "{ ...row, workers: [] }", fault: "row" },
  ],
};

const REAL: Parts = { topic, headClass, segmentsOf };

for (const [name, [check, mutation]] of Object.entries(RULES)) {
  Deno.test(`${name}, and the test finds it if not`, async () => {
    await check(REAL);
    const mutant = mutation.file === "segments.ts"
      ? await importMutant(
        { ...mutation, folder: "../../objects/owner/" },
        "segments.ts",
      )
      : await importMutant(
        { ...mutation, folder: "../../../devts/topics/" },
        "topic.ts",
        "head.ts",
      );
    await assertRejects(() => check({ ...REAL, ...mutant }));
  });
}
