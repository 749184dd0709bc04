/** Statements that are on their way while the instance changes. */
import { assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { VirtualClock } from "@devts/routing/testing";
import { Log } from "../tests/_support.ts";
import { Contents, RefusalError } from "./_contents.ts";
import { Instance } from "./instance.ts";

/** A node, and the database that it reaches. */
function connect() {
  const database = { contents: new Contents(new Set()) };
  const log = new Log();
  const instance = new Instance({
    clock: new VirtualClock(),
    logger: log,
    random: () => 0.5,
    wallClock: () => 1,
  }, {
    title: "the database",
    attach: (request) => Promise.resolve(database.contents.attach(request, 1)),
    isRefusal: (error) => error instanceof RefusalError,
  });
  /** Commits at once, and is answered once `answer` resolves. */
  const commit = (answer?: () => Promise<void>): Promise<void> =>
    instance.send("lane", async (stamp) => {
      database.contents.check(stamp);
      await answer?.();
    });
  return { database, instance, commit, log };
}

Deno.test("a statement that a restarted database refuses is sent again", async () => {
  const { database, instance, commit } = connect();
  await commit();
  database.contents = database.contents.copy();
  await commit();
  assertEquals([instance.changes, instance.losses], [1, 0]);
});

Deno.test("a statement from before a loss is not sent again", async () => {
  const { database, instance, commit } = connect();
  await commit();
  const replica = database.contents.copy();
  await commit();
  database.contents = replica;
  await assertRejects(() => commit(), Error, "it has lost commits");
  await commit();
  assertEquals([instance.changes, instance.losses], [1, 1]);
});

Deno.test("a follower that throws does not hide a loss from the others", async () => {
  const { database, instance, commit, log } = connect();
  await commit();
  const replica = database.contents.copy();
  await commit();
  const { signal } = new AbortController();
  const losses: boolean[] = [];
  instance.follow(() => {
    throw new Error("broken");
  }, signal);
  instance.follow((hasLost) => losses.push(hasLost), signal);
  database.contents = replica;
  await assertRejects(() => commit());
  await commit();
  assertEquals(losses, [true]);
  assertStringIncludes(log.of("error").join(), "broken");
});

Deno.test("an answer of the last instance does not count once the receipts were checked", async () => {
  const { database, commit } = connect();
  await commit();
  const replica = database.contents.copy();
  const late = commit(() => {
    database.contents = replica;
    return commit();
  });
  await assertRejects(() => late, Error, "it was replaced");
});

Deno.test("a statement fails if its address keeps changing between instances", async () => {
  const { instance } = connect();
  await assertRejects(
    () => instance.send(undefined, () => Promise.reject(new RefusalError())),
    RefusalError,
  );
});

Deno.test("a lost answer is no loss, and a lost commit is one, also while a lane moves to a new row", async () => {
  for (const commits of [99, 100, 101, 199, 200, 201]) {
    for (const isLost of [false, true]) {
      const { database, instance, commit } = connect();
      for (let n = 1; n < commits; n++) await commit();
      const replica = database.contents.copy();
      await commit();
      await assertRejects(() => commit(() => Promise.reject(new Error("cut"))));
      database.contents = isLost ? replica : database.contents.copy();
      await commit().catch(() => {});
      assertEquals(instance.losses, Number(isLost), `after ${commits} commits`);
    }
  }
});

Deno.test("a lane keeps its row while a statement is under way", async () => {
  const { database, instance, commit } = connect();
  await commit(async () => {
    for (let n = 0; n < 250; n++) await commit();
  });
  database.contents = database.contents.copy();
  await commit();
  assertEquals(instance.losses, 0);
});
