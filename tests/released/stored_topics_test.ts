/**
 * What version 0.5.0 stored still opens: a dump of PostgreSQL that was taken while a server ran, a backup, and the
 * SQLite file of a single server. Each has a topic with a consumer that lags and a dead letter, a long queue, jobs
 * that wait in an object, and runs of a workflow in every state.
 */
import { assertEquals } from "@std/assert";
import { createNode } from "@devts/devts";
import { restore } from "@devts/devts/backup";
import { jobs, PermanentError } from "@devts/devts/jobs";
import { KeyedObject, objects } from "@devts/devts/objects";
import type { Storage } from "@devts/devts/storage";
import { postgres } from "@devts/devts/storage/postgres";
import { sqlite } from "@devts/devts/storage/sqlite";
import { topic } from "@devts/devts/topics";
import { type Step, workflow } from "@devts/devts/workflows";
import { TestDatabase } from "../../devts/postgres/_database.ts";
import { POSTGRES_BIN } from "../../devts/postgres/_server.ts";
import { eventually } from "../../node/tests/_support.ts";
import {
  CENTURY,
  checkLongQueue,
  databaseWith,
  range,
  RICH,
  unpack,
} from "../harness/_stored.ts";

const MESSAGES = 3_000;
/** The consumer has handled the messages before this position, except for the dead letter. */
const HANDLED = 1_000;
const DEAD_LETTER = 7;

/** What differs between the stored copies. */
interface Copy {
  /** A cursor that 0.5.0 gave out, from which the last ten messages follow. */
  readonly cursor: string;
  /** `true` if a message and the start of a run wait in the outbox. */
  readonly hasOutbox: boolean;
}

/** The SQLite file, and its backup. */
const ALONE: Copy = { cursor: "2990-1cb95ptsoz", hasOutbox: false };
const DUMP: Copy = { cursor: "2990-20v1jysvdf", hasOutbox: true };

/** Returns the function of the stored runs. In 0.5.0, the step "fragile" of the run "failed" threw. */
function flowOf(executed: string[]) {
  return async (step: Step, name: string) => {
    const run = <T>(what: string, work: () => T) =>
      step.do(what, () => {
        executed.push(`${name}/${what}`);
        return work();
      });
    const rich = await run("rich", () => RICH);
    const parts = await Promise.all([1, 2, 3].map((n) => run("part", () => n)));
    const caught = await run("declined", () => {
      throw new PermanentError("no money");
    }).catch((error: Error) => error.message.includes("no money"));
    await run("fragile", () => {});
    if (name === "sleeping") await step.sleep("long", CENTURY / 2);
    const winner = await Promise.race(
      ["yes", "no"].map((answer) => step.waitFor(answer).then(() => answer)),
    );
    await step.waitFor("go");
    const note = (await step.waitFor("note"))?.data;
    return await run("last", () => ({ rich, parts, caught, winner, note }));
  };
}

async function start(storage: Storage) {
  const node = createNode({ cluster: "compat", logLevel: "none", storage });
  const kept = { attempts: 1, keep: CENTURY, keepFailed: CENTURY };
  const executed: string[] = [];
  const full = node.use("full", jobs<number>({ ...kept, maxJobs: 2 }));
  class Sender extends KeyedObject {
    send(n: number): void {
      this.publish(full, n);
    }
  }
  node.use("senders", objects(Sender));
  const server = {
    node,
    executed,
    full,
    orders: node.use("orders", topic<unknown>({ maxAge: Infinity })),
    reminders: node.use("reminders", jobs<number, number>(kept)),
    flows: node.use("flows", workflow(flowOf(executed), kept)),
    [Symbol.asyncDispose]: () => node.close(),
  };
  await node.start({ listen: "tcp://127.0.0.1:0" });
  return server;
}

type Server = Awaited<ReturnType<typeof start>>;

async function checkTopic({ orders }: Server, copy: Copy): Promise<void> {
  const end = MESSAGES + Number(copy.hasOutbox);
  const all = await Array.fromAsync(
    orders.read({ from: "start", follow: false }),
    ({ data, key, id }) => ({ data, key, id }),
  );
  assertEquals(
    all.slice(0, MESSAGES),
    range(0, MESSAGES).map((n) => ({
      data: n === 5 ? RICH : { n },
      key: `user ${n % 10}`,
      id: `m${n}`,
    })),
  );
  assertEquals(
    all.slice(MESSAGES).map(({ data }) => data),
    copy.hasOutbox ? ["outbox"] : [],
  );
  const positionsOf = (items: AsyncIterable<{ readonly position: number }>) =>
    Array.fromAsync(items, ({ position }) => position);
  assertEquals(
    await positionsOf(orders.read({ after: copy.cursor, follow: false })),
    range(MESSAGES - 10, end),
  );

  const billing = orders.consumer("billing");
  assertEquals(await positionsOf(billing.failed()), [DEAD_LETTER]);
  const handled: number[] = [];
  await using _worker = orders.consume("billing", (_, { position }) => {
    handled.push(position);
  });
  await billing.retry();
  await eventually(async () =>
    handled.includes(DEAD_LETTER) &&
    (await orders.stats()).consumers[0]?.lag === 0
  );
  assertEquals(
    handled.toSorted((a, b) => a - b),
    [DEAD_LETTER, ...range(HANDLED, end)],
  );
  assertEquals(await orders.publish("new"), end);
}

/** An object has published five jobs into a queue with room for two. */
async function checkPublished({ full }: Server): Promise<void> {
  const sent: number[] = [];
  await using _worker = full.work((n) => void sent.push(n), { concurrency: 1 });
  await eventually(() => sent.includes(5));
  assertEquals(sent, [1, 2, 3, 4, 5]);
}

async function checkRuns(
  { flows, executed }: Server,
  { hasOutbox }: Copy,
): Promise<void> {
  const ids = ["done", "waiting", "sleeping", "failed", "cancelled"];
  assertEquals(
    await Promise.all(ids.map(async (id) => (await flows.get(id))?.state)),
    ["done", "running", "running", "failed", "cancelled"],
  );
  assertEquals(
    (await flows.get("outbox"))?.input,
    hasOutbox ? "outbox" : undefined,
  );
  await flows.retry("failed");
  for (const id of ["done", "waiting", "failed"]) {
    await flows.send(id, "go");
    assertEquals(await flows.result(id), {
      rich: RICH,
      parts: [1, 2, 3],
      caught: true,
      winner: "no",
      note: `for ${id}`,
    });
  }
  assertEquals(
    executed.filter((name) => !name.startsWith("outbox")).sort(),
    ["failed/fragile", "failed/last", "waiting/last"],
  );
}

async function check(server: Server, copy: Copy): Promise<void> {
  await checkTopic(server, copy);
  await checkLongQueue(server);
  await checkPublished(server);
  await checkRuns(server, copy);
}

Deno.test("the SQLite file of a single server of 0.5.0 has all its data", async () => {
  await using stack = new AsyncDisposableStack();
  const folder = await unpack("topics_1", stack);
  await check(stack.use(await start(sqlite(`${folder}/alone.db`))), ALONE);
});

Deno.test({
  name:
    "a dump of schema version 4 has all its data, and the message and the run in its outbox",
  ignore: !POSTGRES_BIN,
  async fn() {
    await using stack = new AsyncDisposableStack();
    const url = await databaseWith("topics_1", stack);
    await check(stack.use(await start(postgres(url))), DUMP);
  },
});

for (const kind of ["SQLite", "PostgreSQL"]) {
  Deno.test(`a backup of 0.5.0 restores all its data into ${kind}`, async () => {
    await using stack = new AsyncDisposableStack();
    const folder = await unpack("topics_1", stack);
    const storage = kind === "SQLite"
      ? sqlite(`${folder}/new.db`)
      : postgres(stack.use(await TestDatabase.start()).source);
    const server = stack.use(await start(storage));
    await restore(server.node, `${folder}/backup.devts`);
    await check(server, ALONE);
  });
}
