import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { VirtualClock } from "@devts/routing/testing";
import { RequestError } from "../errors.ts";
import { noLimitHits } from "../limits.ts";
import { Requests, type RequestTarget } from "./requests.ts";
import { isSettled, turn } from "../tests/_support.ts";

function setUp(limit = 10, perPeer = limit) {
  const clock = new VirtualClock();
  return {
    clock,
    requests: new Requests({
      limitHits: noLimitHits(),
      clock,
      limit,
      perPeer,
      maxBytes: 1_000,
      fail: ({ promise, reject }, error) => {
        promise.catch(() => {});
        reject(error);
      },
    }),
  };
}

/** Returns a node without open requests. */
function node(id: string): RequestTarget {
  return { id, waiting: 0 };
}

/** Returns the reason for which a promise rejects. */
async function reasonOf(reply: Promise<unknown>): Promise<string> {
  const error = await assertRejects(() => reply, RequestError);
  return error.reason;
}

Deno.test("Requests resolves a request with its reply", async () => {
  const { clock, requests } = setUp();
  const one = requests.open(node("a"), "x", 1_000);
  const two = requests.open(node("a"), "x", 1_000);
  assert(one.id !== two.id);
  assertEquals(requests.size, 2);
  assert(requests.resolve(two.id, "a", "second"));
  assert(requests.resolve(one.id, "a", "first"));
  assertEquals(await one.reply, "first");
  assertEquals(await two.reply, "second");
  assertEquals(requests.size, 0);
  // The timer keeps running for the next request.
  clock.tick(1_000);
  assertEquals(clock.pending, 0);
});

Deno.test("Requests time out in the order of their deadlines", async () => {
  const { clock, requests } = setUp(100);
  const ended: number[] = [];
  const deadlines = [500, 20, 300, 20, 10_000, 1];
  for (const timeout of deadlines) {
    requests.open(node("a"), `after ${timeout}`, timeout).reply.catch(
      (error) => {
        assert(error instanceof RequestError);
        assertEquals(error.reason, "timeout");
        assert(error.message.includes(`"after ${timeout}"`), error.message);
        ended.push(timeout);
        assertEquals(clock.now(), timeout);
      },
    );
  }
  for (const at of [1, 20, 300, 500, 10_000]) {
    clock.tick(at - 1 - clock.now());
    await turn();
    assert(!ended.includes(at), `${at} ended early`);
    clock.tick(1);
    await turn();
    assert(ended.includes(at), `${at} did not end`);
  }
  assertEquals(ended, [1, 20, 20, 300, 500, 10_000]);
  assertEquals(clock.pending, 0);
});

Deno.test("Requests share one timer", () => {
  const { clock, requests } = setUp(10_000);
  for (let i = 0; i < 5_000; i++) {
    requests.open(node("a"), "x", 1 + (i * 7919) % 10_000).reply.catch(
      () => {},
    );
    clock.tick(0);
    assertEquals(clock.pending, 1);
  }
  requests.close();
  assertEquals(clock.pending, 0);
});

Deno.test("Requests rejects with the reason of its signal, and removes its listener", async () => {
  const { requests } = setUp();
  const controller = new AbortController();
  const { signal } = controller;
  let listeners = 0;
  const add = signal.addEventListener.bind(signal);
  const remove = signal.removeEventListener.bind(signal);
  signal.addEventListener = (...args: Parameters<typeof add>) => {
    listeners++;
    add(...args);
  };
  signal.removeEventListener = (...args: Parameters<typeof remove>) => {
    listeners--;
    remove(...args);
  };
  const replied = requests.open(node("a"), "x", 1_000, signal);
  const aborted = requests.open(node("a"), "x", 1_000, signal);
  assertEquals(listeners, 2);
  requests.resolve(replied.id, "a", 1);
  assertEquals(listeners, 1);
  const reason = new Error("enough");
  controller.abort(reason);
  assertEquals(await assertRejects(() => aborted.reply), reason);
  assertEquals(await replied.reply, 1);
  assertEquals(listeners, 0);
  assert(!requests.resolve(aborted.id, "a", 1));
});

Deno.test("Requests rejects above its limit", async () => {
  const { requests } = setUp(2);
  const { id, reply } = requests.open(node("a"), "x", 1_000);
  requests.open(node("a"), "x", 1_000).reply.catch(() => {});
  const error = assertThrows(
    () => requests.open(node("b"), "y", 1_000),
    RequestError,
    'Cannot request "y" of node "b"',
  );
  assertEquals(error.reason, "limit");
  requests.resolve(id, "a", null);
  await reply;
  requests.open(node("b"), "y", 1_000).reply.catch(() => {});
  assertEquals(requests.size, 2);
  requests.close();
});

Deno.test("Requests queues requests above the limit per node, and sends them in order", async () => {
  const { requests, clock } = setUp(100, 2);
  const [one, two] = [node("a"), node("b")];
  const sent: number[] = [];
  const open = (to: RequestTarget, signal?: AbortSignal) => {
    const queued = requests.isFull(to)
      ? { size: 10, send: (id: number) => sent.push(id) }
      : null;
    return requests.open(to, "x", 1_000, signal, queued);
  };
  const controller = new AbortController();
  const first = open(one);
  const second = open(one);
  const third = open(one);
  const aborted = open(one, controller.signal);
  const fifth = open(one);
  const sixth = open(one);
  assertEquals([one.waiting, one.queue?.size, sent.length], [2, 4, 0]);
  open(two); // another one is not held up
  assertEquals(two.waiting, 1);
  controller.abort(new Error("enough"));
  await assertRejects(() => aborted.reply, Error, "enough");
  requests.resolve(first.id, "a", 1);
  requests.resolve(second.id, "a", 2);
  await turn();
  assertEquals(sent, [third.id, fifth.id]);
  assertEquals([one.waiting, one.queue?.size], [2, 1]);
  // An unsent request counts as unhandled.
  requests.unreachable("a", "the link broke");
  assertEquals(await reasonOf(third.reply), "lost");
  assertEquals(await reasonOf(sixth.reply), "unhandled");
  await turn();
  assertEquals(sent.length, 2);
  assertEquals([one.waiting, one.queue, requests.size], [0, undefined, 1]);
  requests.close();
  assertEquals(clock.pending, 0);
});

Deno.test("Requests times out queued requests without sending them", async () => {
  const { requests, clock } = setUp(100, 1);
  const to = node("a");
  const sent: number[] = [];
  const queued = { size: 10, send: (id: number) => sent.push(id) };
  const all = [requests.open(to, "x", 500)];
  for (let i = 0; i < 10; i++) {
    all.push(requests.open(to, "x", 500, undefined, queued));
  }
  clock.tick(500);
  for (const { reply } of all) assertEquals(await reasonOf(reply), "timeout");
  assertEquals([sent.length, to.waiting, to.queue], [0, 0, undefined]);
});

Deno.test("Requests limits the data of queued requests", async () => {
  const { requests } = setUp(100, 1);
  const to = node("a");
  const queued = { size: 600, send: () => {} };
  const { id } = requests.open(to, "x", 1_000);
  requests.open(to, "x", 1_000, undefined, queued);
  const error = assertThrows(
    () => requests.open(to, "x", 1_000, undefined, queued),
    RequestError,
    "600 bytes in the queue",
  );
  assertEquals(error.reason, "limit");
  requests.resolve(id, "a", null);
  await turn();
  requests.open(to, "x", 1_000, undefined, queued);
  requests.close();
});

Deno.test("Requests ignores a reply that is late, unknown or from another node", async () => {
  const { clock, requests } = setUp();
  const { id, reply } = requests.open(node("a"), "x", 10);
  assert(!requests.resolve(id, "b", "forged"));
  assert(!requests.reject(id, "b", () => new Error("forged")));
  assert(!requests.resolve(id + 1, "a", "unknown"));
  assert(!await isSettled(reply));
  clock.tick(10);
  assertEquals(await reasonOf(reply), "timeout");
  assert(!requests.resolve(id, "a", "late"));
  assert(!requests.reject(id, "a", () => new Error("late")));
});

Deno.test("Requests.unreachable() rejects the requests to that node, and only those", async () => {
  const { requests } = setUp();
  const near = requests.open(node("near"), "x", 1_000);
  const far = requests.open(node("far"), "x", 1_000);
  requests.unreachable("far", "the link broke");
  const error = await assertRejects(() => far.reply, RequestError, "may have");
  assertEquals(error.reason, "lost");
  assert(error.message.includes("the link broke"), error.message);
  assert(!await isSettled(near.reply));
  requests.close();
  assertEquals(await reasonOf(near.reply), "closed");
});

Deno.test("Requests.close() rejects all requests and leaves no timer", async () => {
  const { clock, requests } = setUp();
  const replies = [1, 2, 3].map(() =>
    requests.open(node("a"), "x", 1_000).reply
  );
  clock.tick(0);
  requests.close();
  assertEquals(await Promise.all(replies.map(reasonOf)), [
    "closed",
    "closed",
    "closed",
  ]);
  assertEquals(requests.size, 0);
  assertEquals(clock.pending, 0);
});

Deno.test("Requests set the timer for the next deadline after one has passed", async () => {
  const { clock, requests } = setUp();
  const early = requests.open(node("a"), "early", 10);
  const late = requests.open(node("a"), "late", 100);
  requests.resolve(early.id, "a", 1);
  clock.tick(99);
  assert(!await isSettled(late.reply));
  clock.tick(1);
  assertEquals(await reasonOf(late.reply), "timeout");
  assertEquals(clock.pending, 0);
  // A new request needs a new timer after all others have ended.
  const next = requests.open(node("a"), "next", 5);
  clock.tick(5);
  assertEquals(await reasonOf(next.reply), "timeout");
});

Deno.test("Requests can be opened while others reject or expire", async () => {
  const { clock, requests } = setUp();
  const controller = new AbortController();
  let again: Promise<unknown> | null = null;
  controller.signal.addEventListener("abort", () => {
    again = requests.open(node("a"), "again", 20).reply;
  });
  requests.open(node("a"), "x", 10, controller.signal).reply.catch(() => {});
  controller.abort();
  assertEquals(requests.size, 1);
  clock.tick(20);
  assert(again);
  assertEquals(await reasonOf(again), "timeout");
});

Deno.test("Requests assigns unused ids of 32 bits", () => {
  const { requests } = setUp(1_000);
  const ids = new Set<number>();
  for (let i = 0; i < 1_000; i++) {
    const { id, reply } = requests.open(node("a"), "x", 1_000);
    reply.catch(() => {});
    assert(Number.isInteger(id) && id >= 0 && id < 2 ** 32);
    ids.add(id);
  }
  assertEquals(ids.size, 1_000);
  requests.close();
});

Deno.test("Requests.rejectLost() rejects the requests to that node that were in the same batch", async () => {
  const { requests } = setUp();
  const open = (to: string) => requests.open(node(to), "x", 1_000);
  const [first, second, later, other] = [
    open("a"),
    open("a"),
    open("a"),
    open("b"),
  ];
  requests.sentTogether([first.id, second.id]);
  requests.sentTogether([later.id]);
  requests.rejectLost([first.id], "?", "b");
  assertEquals(requests.size, 4);
  requests.rejectLost([999, first.id], "it came no further than b", "a");
  await assertRejects(() => first.reply, RequestError, "no further than b");
  assertEquals(await reasonOf(second.reply), "lost");
  assert(!await isSettled(later.reply) && !await isSettled(other.reply));
  requests.rejectLost([other.id], "?");
  assertEquals(await reasonOf(other.reply), "lost");
  requests.close();
  assertEquals(await reasonOf(later.reply), "closed");
});

Deno.test("Requests.busy() does not count requests that follow each other until the end", () => {
  const { requests } = setUp();
  requests.endless.add("votes/order");
  const { id } = requests.open(node("a"), "votes/order", 1_000);
  assertEquals([...requests.unfinishedNames("")], []);
  assertEquals(requests.busy(""), false);
  requests.open(node("a"), "price", 1_000);
  assertEquals([...requests.unfinishedNames("")], ["price"]);
  assertEquals(requests.busy("votes/"), false);
  requests.drop(id);
});
