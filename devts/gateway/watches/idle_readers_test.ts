/** A message wakes only the readers that it is for, and they miss none of theirs. */
import { assert, assertEquals } from "@std/assert";
import { AsyncLocalStorage } from "node:async_hooks";
import { topic } from "../../topics/mod.ts";
import type { Message } from "../../topics/types.ts";
import { startApp, until } from "../_app.ts";
import { TopicFollower } from "./topic_follower.ts";
import { TopicReaders } from "./topic_tail.ts";

type Rule = (message: Message<unknown>) => unknown;

/** Starts a topic whose tail holds `maxLength` characters. */
async function startTopic(maxLength: number) {
  const stack = new AsyncDisposableStack();
  const numbers = stack.use(await startApp()).node.use("n", topic<number>());
  const readers = new TopicReaders(numbers, maxLength);
  /** Resolves once a new reader has begun. */
  async function follow(rule: Rule, keys?: readonly string[]) {
    const positions: number[] = [];
    const told = { cursor: "", errors: new Array<unknown>() };
    const follower = new TopicFollower(readers, "end", rule, {
      begin: (cursor) => void (told.cursor = cursor),
      message(_, cursor) {
        positions.push(parseInt(told.cursor = cursor) - 1);
      },
      skipped: (cursor) => void (told.cursor = cursor),
      room: () => null,
      failed: (error) => void told.errors.push(error),
    }, keys ? new Set(keys) : null);
    stack.defer(() => follower.stop());
    await until(() => told.cursor !== "");
    return { follower, positions, told };
  }
  const publish = (keys: readonly string[]): Promise<unknown> =>
    numbers.publishMany(keys.map((key) => ({ key, data: 0 })));
  return Object.assign(stack, { numbers, readers, follow, publish });
}

for (const hasKeys of [false, true]) {
  Deno.test(`a message wakes only its reader, and the others resume after it: ${hasKeys ? "keys" : "a rule"}`, async () => {
    await using shop = await startTopic(100_000);
    const users = Array.from({ length: 200 }, (_, n) => `${n}`);
    let verdicts = 0;
    const all = await Promise.all(users.map((user) =>
      shop.follow(
        ({ key }) => (verdicts++, hasKeys || key === user),
        hasKeys ? [user] : undefined,
      )
    ));
    const abort = new AbortController();
    shop.defer(() => abort.abort());
    // A reader that wakes looks up its place.
    const tail = shop.readers.tail(abort.signal);
    const find = tail.find.bind(tail);
    let lookups = 0;
    tail.find = (cursor) => (lookups++, find(cursor));
    for (const [position, user] of users.slice(0, 5).entries()) {
      await shop.publish([user]);
      await until(() => all[position]?.positions.length === 1);
    }
    const end = await shop.numbers.cursorAt("end");
    await until(() =>
      all.every(({ follower, told }) => {
        follower.reportProgress();
        return told.cursor === end;
      })
    );
    assert(lookups <= 10, `${lookups} lookups`);
    assertEquals(verdicts, hasKeys ? 5 : 5 * users.length);
    assertEquals(all.flatMap(({ positions }) => positions), [0, 1, 2, 3, 4]);
  });
}

for (const maxLength of [200, 100_000]) {
  Deno.test(`each reader gets its messages once and in order, and its rule sees each once: a tail of ${maxLength}`, async () => {
    await using shop = await startTopic(maxLength);
    const later = (verdict: boolean): Promise<boolean> =>
      new Promise((resolve) => setImmediate(() => resolve(verdict)));
    const forms: ((isOwn: boolean, position: number) => unknown)[] = [
      (isOwn) => isOwn,
      (isOwn) => isOwn || "only true allows",
      (isOwn) => Promise.resolve(isOwn),
      (isOwn, position) => position % 7 === 0 ? later(isOwn) : isOwn,
      // It uses up the time of the readers, so that the tail pauses between two of them.
      (isOwn, position) => {
        const end = performance.now() + (position % 40 === 0 ? 2 : 0);
        while (performance.now() < end);
        return isOwn;
      },
    ];
    const all = await Promise.all(
      Array.from({ length: 100 }, async (_, n) => {
        const own = [`${n % 11}`, "all"];
        const keys = n % 4 === 0 ? own : undefined;
        const asked: number[] = [];
        const reader = await shop.follow(({ key, position }) => {
          asked.push(position);
          return forms[n % forms.length]?.(own.includes(key), position);
        }, keys);
        return { ...reader, own, keys, asked };
      }),
    );
    const sent = Array.from({ length: 120 }, (_, n) => `${n * n % 13}`);
    sent.push("all");
    for (let [at, count] = [0, 1]; at < sent.length; at += count++) {
      await shop.publish(sent.slice(at, at + count));
    }
    await until(() => all.every((one) => one.positions.includes(120)));
    for (const { own, keys, positions, asked } of all) {
      const wanted = sent.flatMap((key, at) => own.includes(key) ? [at] : []);
      assertEquals(positions, wanted);
      assertEquals(asked, keys ? wanted : [...sent.keys()]);
    }
  });
}

Deno.test("slow rules that refuse a message let other work run", async () => {
  await using shop = await startTopic(100_000);
  let [calls, inTurn, most] = [0, 0, 0];
  const slowRule = (): boolean => {
    calls++;
    if (inTurn++ === 0) setImmediate(() => inTurn = 0);
    most = Math.max(most, inTurn);
    for (const end = performance.now() + 1; performance.now() < end;);
    return false;
  };
  await Promise.all(Array.from({ length: 200 }, () => shop.follow(slowRule)));
  await shop.publish(["ada"]);
  await until(() => calls === 200);
  assert(most < 100, `${most} calls in one turn`);
});

Deno.test("a rule that throws for a new message ends only its reader, before that message", async () => {
  await using shop = await startTopic(100_000);
  const error = new Error("poison");
  const fragile = await shop.follow(({ position }) => {
    if (position === 1) throw error;
  });
  const other = await shop.follow(() => true);
  await shop.publish(["", "", ""]);
  await until(() => other.positions.length === 3);
  await until(() => fragile.told.errors.length > 0);
  assertEquals(fragile.told, {
    cursor: await shop.numbers.cursorAt(1),
    errors: [error],
  });
});

Deno.test("a rule sees the AsyncLocalStorage of its own request, not that of the first reader", async () => {
  await using shop = await startTopic(100_000);
  const user = new AsyncLocalStorage<string>();
  const isOwn: Rule = ({ key }) => key === "all" || key === user.getStore();
  const ada = await user.run("ada", () => shop.follow(isOwn));
  const bob = await user.run("bob", () => shop.follow(isOwn));
  for (const [position, key] of ["ada", "all", "bob", "all"].entries()) {
    await shop.publish([key]);
    if (key !== "all") continue;
    await until(() =>
      [ada, bob].every((one) => one.positions.includes(position))
    );
  }
  assertEquals([ada.positions, bob.positions], [[0, 1, 3], [1, 2, 3]]);
});
