/**
 * What version 0.4.0 stored still opens: a dump of PostgreSQL that was taken while a server ran, a backup, and the
 * SQLite file of a single server. Each has objects, jobs in every state, a schedule, a paused queue, a session and a
 * document.
 */
import { assertEquals, assertStringIncludes } from "@std/assert";
import { createNode } from "@devts/devts";
import { restore } from "@devts/devts/backup";
import { documents } from "@devts/devts/documents";
import { jobs } from "@devts/devts/jobs";
import { objects } from "@devts/devts/objects";
import { sessions } from "@devts/devts/sessions";
import type { Storage } from "@devts/devts/storage";
import { postgres } from "@devts/devts/storage/postgres";
import { sqlite } from "@devts/devts/storage/sqlite";
import { TestDatabase } from "../../devts/postgres/_database.ts";
import { POSTGRES_BIN } from "../../devts/postgres/_server.ts";
import { eventually } from "../../node/tests/_support.ts";
import {
  CENTURY,
  checkRooms,
  databaseWith,
  Room,
  unpack,
} from "../harness/_stored.ts";

/** The ids of the waiting jobs, in the order of their priorities. */
const WAITING = ["high", "twice", "low"];

async function start(storage: Storage) {
  const node = createNode({ cluster: "compat", logLevel: "error", storage });
  const kept = { attempts: 1, keep: CENTURY, keepFailed: CENTURY };
  const server = {
    node,
    rooms: node.use("rooms", objects(Room, { timeout: 120_000 })),
    mails: node.use("mails", jobs<{ to: string }, string>(kept)),
    paused: node.use("paused", jobs<number, number>(kept)),
    logins: node.use("sessions", sessions()),
    texts: node.use("texts", documents()),
    [Symbol.asyncDispose]: () => node.close(),
  };
  await node.start({ listen: "tcp://127.0.0.1:0" });
  return server;
}

type Server = Awaited<ReturnType<typeof start>>;

async function checkMails({ mails }: Server, waiting: string[]): Promise<void> {
  assertEquals(await mails.result("done"), "sent to ada");
  const failed = await mails.get("failed");
  assertEquals([failed?.state, failed?.data], ["failed", { to: "nobody" }]);
  assertStringIncludes(failed?.error ?? "", "no such address");
  assertEquals((await mails.get("cancelled"))?.cancelled, true);
  assertEquals((await mails.get("late"))?.state, "waiting");
  assertEquals((await mails.schedules()).map(({ name }) => name), ["yearly"]);
  for (const id of waiting) {
    await eventually(async () => await mails.get(id) !== null);
  }
  const order: string[] = [];
  await using _worker = mails.work(({ to }, { attempt }) => {
    if (attempt === 1 && to !== "yearly") order.push(to);
    // This job has a second attempt as an option of its own.
    if (to === "twice" && attempt === 1) throw new Error("once more");
    return to;
  }, { concurrency: 1 });
  assertEquals(
    await Promise.all(waiting.map((id) => mails.result(id))),
    waiting,
  );
  assertEquals(order, waiting);
}

async function checkPaused({ paused }: Server): Promise<void> {
  const { paused: isPaused, ready } = await paused.stats();
  assertEquals([isPaused, ready], [true, 1_500]);
  const numbers: number[] = [];
  await using _worker = paused.work((n) => numbers.push(n), { concurrency: 1 });
  await paused.resume();
  await paused.result("n1499");
  assertEquals(numbers, Array.from({ length: 1_500 }, (_, n) => n));
}

async function check(server: Server, waiting = WAITING): Promise<void> {
  await checkRooms(server);
  await checkMails(server, waiting);
  await checkPaused(server);
  const session = { user: "ada", cart: { tea: 2 } };
  assertEquals(await server.logins.get("kept"), session);
  const text = (await server.texts.read("notes")).getText("text").toString();
  assertEquals(text, "Grüße from an earlier version");
}

Deno.test("the SQLite file of a single server of 0.4.0 has all its data", async () => {
  await using stack = new AsyncDisposableStack();
  const folder = await unpack("postgres_1", stack);
  await check(stack.use(await start(sqlite(`${folder}/alone.db`))));
});

Deno.test({
  name:
    "a dump of schema version 1 has all its data, and the job in its outbox",
  ignore: !POSTGRES_BIN,
  async fn() {
    await using stack = new AsyncDisposableStack();
    const url = await databaseWith("postgres_1", stack);
    const server = stack.use(await start(postgres(url)));
    await check(server, ["high", "outbox", "twice", "low"]);
  },
});

for (const kind of ["SQLite", "PostgreSQL"]) {
  Deno.test(`a backup of 0.4.0 restores all its data into ${kind}`, async () => {
    await using stack = new AsyncDisposableStack();
    const folder = await unpack("postgres_1", stack);
    const storage = kind === "SQLite"
      ? sqlite(`${folder}/new.db`)
      : postgres(stack.use(await TestDatabase.start()).source);
    const server = stack.use(await start(storage));
    await restore(server.node, `${folder}/backup.devts`);
    await check(server);
  });
}
