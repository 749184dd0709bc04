/** Many readers of one topic, and what they leave to the other work of their server. */
import { assert, assertEquals } from "@std/assert";
import { topic } from "../../topics/mod.ts";
import { startApp, until } from "../_app.ts";
import { type Start, TopicFollower } from "./topic_follower.ts";
import { MAX_REPLAYS, TopicReaders } from "./topic_tail.ts";

function follow(
  readers: TopicReaders,
  start: Start,
  maySee: () => unknown,
): TopicFollower & { readonly cursors: string[] } {
  const cursors: string[] = [];
  const follower = new TopicFollower(readers, start, maySee, {
    begin: (cursor) => void cursors.push(cursor),
    message: (_, cursor) => void cursors.push(cursor),
    skipped() {},
    room: () => null,
    failed() {},
  });
  return Object.assign(follower, { cursors });
}

async function startTopic() {
  const app = await startApp();
  const numbers = app.node.use("numbers", topic<number>());
  await numbers.publish(0);
  return { ...app, numbers };
}

Deno.test("readers that leave do not pile up reads of the topic", async () => {
  await using app = await startTopic();
  const { numbers } = app;
  let reads = 0;
  const readers = new TopicReaders({
    cursorAt: (from) => numbers.cursorAt(from),
    read: (options) => (reads++, numbers.read(options)),
  }, 1_000);
  const never = (): Promise<never> => new Promise(() => {});
  const all = Array.from({ length: 100 }, () => follow(readers, 0, never));
  await until(() => all.every(({ cursors }) => cursors.length === 1));
  const before = reads;
  const answered = Promise.withResolvers<void>();
  readers.topic.read = (options) => {
    reads++;
    const messages = numbers.read(options);
    const next = messages.next.bind(messages);
    const { promise: aborted, resolve } = Promise.withResolvers<void>();
    options?.signal?.addEventListener("abort", () => resolve());
    messages.next = () =>
      Promise.race([aborted, answered.promise]).then(() => next());
    return messages;
  };
  // Each lease ends in a timer of its own, so promises settle in between.
  for (const follower of all) {
    follower.stop();
    await new Promise((resolve) => setImmediate(resolve));
  }
  // Those whose rules hang have made way, and their successors keep the slots until the topic answers.
  assertEquals(reads - before, MAX_REPLAYS);
  answered.resolve();
  const late = follow(readers, 0, () => true);
  await until(() => late.cursors.length === 2);
  late.stop();
});

for (const start of ["start", "end"] as const) {
  Deno.test(`busy readers let other work run: from the ${start}`, async () => {
    await using app = await startTopic();
    const readers = new TopicReaders(app.numbers, 100_000);
    const messages = Array.from({ length: 40 }, (_, data) => ({ data }));
    if (start === "start") await app.numbers.publishMany(messages);
    let inTurn = 0;
    let most = 0;
    const slowRule = (): boolean => {
      if (inTurn++ === 0) setImmediate(() => inTurn = 0);
      most = Math.max(most, inTurn);
      for (const end = performance.now() + 1; performance.now() < end;);
      return true;
    };
    const all = Array.from(
      { length: 5 },
      () => follow(readers, start, slowRule),
    );
    await until(() => all.every(({ cursors }) => cursors.length > 0));
    if (start === "end") await app.numbers.publishMany(messages);
    await until(() => all.every(({ cursors }) => cursors.length > 40));
    for (const follower of all) follower.stop();
    assert(most < 100, `${most} messages in one turn`);
  });
}

Deno.test("a crowd that connects at once leaves room for the other calls of the topic", async () => {
  await using app = await startTopic();
  const { numbers } = app;
  let calls = 0;
  let most = 0;
  const readers = new TopicReaders({
    cursorAt(from): Promise<string> {
      most = Math.max(most, ++calls);
      return numbers.cursorAt(from).finally(() => calls--);
    },
    read: (options) => numbers.read(options),
  }, 1_000);
  const all = Array.from(
    { length: 300 },
    () => follow(readers, "end", Boolean),
  );
  await until(() => all.every(({ cursors }) => cursors.length === 1));
  for (const follower of all) follower.stop();
  assert(most <= 100, `${most} calls at a time`);
});
