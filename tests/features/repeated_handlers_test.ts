/** `testClock({ repeat: true })` shows which effects of a handler are doubled. */
import { assertEquals, assertThrows } from "@std/assert";
import { PGlite } from "@electric-sql/pglite";
import { createNode } from "@devts/devts";
import { type Effects, jobs } from "@devts/devts/jobs";
import { postgres } from "@devts/devts/storage/postgres";
import { testClock } from "@devts/devts/testing";
import { topic } from "@devts/devts/topics";
import { workflow } from "@devts/devts/workflows";

Deno.test("with repeat, each kind of handler repeats a plain update, but none with once or publish", async () => {
  await using db = new PGlite();
  await db.exec("create table counts (name text primary key, n int)");
  const count = (name: string): string =>
    `insert into counts values ('${name}', 1) on conflict (name) do update set n = counts.n + 1`;
  using clock = testClock({ repeat: true });
  await using node = createNode({ cluster: "shop", storage: postgres(db) });
  const mails = node.use("mails", jobs<string>());
  const repeats: Record<string, unknown[]> = {};
  async function handle(
    name: string,
    { publish, isRepeated }: Pick<Effects, "publish"> & {
      isRepeated?: boolean;
    },
    once: (text: string) => Promise<unknown>,
  ): Promise<void> {
    (repeats[name] ??= []).push(isRepeated);
    await db.query(count(`plain ${name}`));
    await once(count(`once ${name}`));
    publish(mails, name);
  }
  const handleOne = (name: string, context: Effects): Promise<void> =>
    handle(
      name,
      context,
      (text) => context.once(db, (tx) => tx.query(text).then(() => {})),
    );
  const queue = node.use("queue", jobs<string>());
  const events = node.use("events", topic<string>());
  const runs = node.use(
    "runs",
    workflow((step) => step.do("one", (context) => handleOne("step", context))),
  );
  await node.start({ listen: "tcp://127.0.0.1:0" });
  queue.work(handleOne);
  await events.consume("single", handleOne).ready;
  await events.consumeBatches("batch", (_, context) =>
    handle(
      "batch",
      context,
      (text) => context.once(db, (tx, _unseen) => tx.query(text)),
    )).ready;
  await Promise.all([
    queue.add("job"),
    events.publish("message"),
    runs.start(),
  ]);
  await clock.advance(0);
  const names = ["batch", "job", "message", "step"];
  assertEquals((await db.query("select * from counts order by name")).rows, [
    ...names.map((name) => ({ name: `once ${name}`, n: 1 })),
    // The first transaction of `once` rolls back, so the handler runs a third time.
    ...names.map((name) => ({ name: `plain ${name}`, n: 3 })),
  ]);
  assertEquals(Object.values(repeats), names.map(() => [false, true, true]));
  assertEquals((await mails.counts()).waiting, names.length);
});

Deno.test("testClock refuses a misspelled option", () => {
  // @ts-expect-error -- the option is `repeat`
  assertThrows(() => testClock({ repeats: true }), TypeError, '"repeats"');
});
