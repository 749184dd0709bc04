import { assertEquals, assertMatch } from "@std/assert";
import { KeyedObject, objects } from "../objects/mod.ts";
import { pass, passFor } from "../tests/_support.ts";
import { virtualWorld } from "../tests/_world.ts";
import { MemoryDatabase } from "./_memory.ts";
import { EMPTY_OUTBOX } from "./_outbox.ts";
import { databaseStorage } from "./connection.ts";
import type { Backlog } from "./outbox.ts";
import { explainBacklog } from "./outbox_monitor.ts";

class Room extends KeyedObject {}

Deno.test("a server without queues warns of jobs that stay in the outbox, every ten minutes, unless their number falls", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const database = new MemoryDatabase(clock);
  const { node, log } = world.add("a");
  const backlog = {
    kind: "queue" as const,
    cluster: node.cluster,
    waiting: 0,
    oldestWait: 0,
    refused: 0,
  };
  const backlogs: Backlog[] = [
    { ...backlog, name: "busy", waiting: 5, oldestWait: 900 },
    {
      ...backlog,
      kind: "topic",
      name: "down",
      waiting: 500,
      oldestWait: 60_000,
    },
    {
      ...backlog,
      name: "mails",
      waiting: 1,
      oldestWait: 60_000,
      cluster: "shpo",
    },
    { ...backlog, name: "strict", refused: 2 },
  ];
  const moving = {
    ...backlog,
    name: "moving",
    waiting: 1e6,
    oldestWait: 60_000,
  };
  const outbox = {
    ...EMPTY_OUTBOX,
    backlogs: () =>
      Promise.resolve([...backlogs, { ...moving, waiting: moving.waiting-- }]),
  };
  const storage = databaseStorage(
    "database",
    (context) => Object.assign(database.connect(context), { outbox }),
  );
  await passFor(clock, node.use("rooms", objects(Room, { storage })).ready);
  await pass(clock, 190_000);
  assertEquals(log.of("warn").length, 3);
  assertMatch(
    log.of("warn").join("\n"),
    /500 messages of "down" for up to 60 s: .*start a server.*\n.*1 job of "mails".*cluster "shpo".*\n.*2 jobs of "strict" that the queue.* has refused/,
  );
  await pass(clock, 600_000);
  assertEquals(log.of("warn").length, 6);
});

Deno.test("rows that have waited only for an outage of the database cause no warning", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const database = new MemoryDatabase(clock);
  const { node, log } = world.add("a");
  const backlog = {
    kind: "queue" as const,
    cluster: node.cluster,
    name: "mails",
    waiting: 1,
    oldestWait: 0,
    refused: 0,
  };
  const outbox = {
    ...EMPTY_OUTBOX,
    backlogs: () => Promise.resolve([{ ...backlog }]),
  };
  const storage = databaseStorage(
    "database",
    (context) => Object.assign(database.connect(context), { outbox }),
  );
  await passFor(clock, node.use("rooms", objects(Room, { storage })).ready);
  await pass(clock, 70_000);
  database.cutOff.add("a");
  await pass(clock, 70_000);
  backlog.oldestWait = 70_000;
  database.cutOff.clear();
  await pass(clock, 5_000);
  assertEquals(log.of("warn").filter((line) => /outbox/.test(line)), []);
  await pass(clock, 70_000);
  assertMatch(log.of("warn").join(), /the outbox has held 1 job/);
});

Deno.test("the advice follows from what another server knows of the feature", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const database = new MemoryDatabase(clock);
  const [a, b] = [world.add("a"), world.add("b")];
  const backlogs = ["slow", "full", "typo"].map((name): Backlog => ({
    kind: "topic",
    cluster: a.node.cluster,
    name,
    waiting: 1,
    oldestWait: 60_000,
    refused: 0,
  }));
  const outbox = { ...EMPTY_OUTBOX, backlogs: () => Promise.resolve(backlogs) };
  for (const { node } of [a, b]) {
    const storage = databaseStorage(
      "database",
      (context) => Object.assign(database.connect(context), { outbox }),
    );
    node.use("rooms", objects(Room, { storage }));
    await passFor(clock, node.start({ join: ["memory://a"] }));
  }
  for (const cause of ["slow", "full"] as const) {
    b.node.use(cause, (scope) => explainBacklog(scope, () => cause));
  }
  await pass(clock, 190_000);
  assertMatch(
    a.log.of("warn").join("\n"),
    /"slow".*latency.*\n.*"full".*is full.*\n.*"typo".* s: start a server/,
  );
});
