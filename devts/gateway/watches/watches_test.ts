/** The leases and cursors of watches, as clients see them. */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { watchSourceOf } from "@devts/node/objects/internal";
import { client } from "../../client/mod.ts";
import {
  type App,
  Heard,
  readUntil,
  startApp,
  startPair,
  until,
} from "../_app.ts";
import { gateway } from "../mod.ts";

const EVENTS = "/objects/rooms/a/events";
const SOURCE = { accept: "text/event-stream" };
const LONG = { limits: { recheck: 600_000 } };

/** Reads as an `EventSource` until a text arrives. Resolves to the last id, and the messages without ids. */
async function read(
  app: App,
  wanted: string,
  id = "",
  user = "ada",
): Promise<[id: string, messages: string[]]> {
  const response = await app.send(EVENTS, undefined, {
    ...SOURCE,
    authorization: user,
    "last-event-id": id,
  });
  const text = await readUntil(response, wanted);
  await response.body?.cancel();
  const messages = [...text.matchAll(/^event: (.*)\ndata: (.*)$/gm)].map((
    [, name, data],
  ) => `${name} ${data}`);
  return [[...text.matchAll(/^id: (.*)$/gm)].at(-1)?.[1] ?? "", messages];
}

for (const mode of ["stream", "poll"]) {
  Deno.test(`renewals on alternating servers lose no event and resend no state: ${mode}`, async () => {
    await using servers = await startPair({ limits: { recheck: 100 } });
    const [a, b] = servers;
    let requests = 0;
    const api = client<App["handler"]>("http://app.test", {
      headers: () => ({ authorization: "ada" }),
      fetch: (url, init) =>
        (requests++ % 2 ? a : b).handler(
          new Request(url.replace("stream", mode), init),
        ),
    });
    const heard = new Heard();
    const stop = api.rooms("a").watch(heard);
    await heard.is("open");
    const lines: string[] = [];
    await until(async () => {
      lines.push(`${lines.length}`);
      await b.rooms.get("a").say(`${lines.length - 1}`);
      return requests > 8;
    });
    await until(() => heard.events.length >= lines.length);
    assertEquals(
      [heard.states, heard.events, heard.statuses],
      [[[]], lines, [
        "connecting",
        "open",
      ]],
    );
    stop();
  });
}

Deno.test("another server continues at a cursor, but not for another user, or from before its ticket", async () => {
  await using servers = await startPair(LONG);
  const [a, b] = servers;
  const room = a.rooms.get("a");
  await read(a, "event: start", "", "bob");
  await room.say("before");
  const [id] = await read(a, "event: start");
  await room.say("1");
  await room.say("2");
  const [next, missed] = await read(b, '"2"', id);
  assertEquals(missed, ["resume null", 'event "1"', 'event "2"']);
  await room.say("3");
  assertEquals((await read(a, '"3"', next))[1], ["resume null", 'event "3"']);
  const state = ['start ["before","1","2","3"]'];
  const parts = id.split(".");
  const earlier = parts.with(3, `${Number(parts[3]) - 1}`).join(".");
  for (const server of servers) {
    assertEquals((await read(server, "data:", id, "bob"))[1], state);
    assertEquals((await read(server, "data:", earlier))[1], state);
    assertEquals((await read(server, "data:", "nonsense"))[1], state);
  }
});

Deno.test("a key that has changed while nobody watched it has another position", async () => {
  await using app = await startApp();
  const position = async (): Promise<number> => {
    const { promise, resolve } = Promise.withResolvers<number>();
    using _ = watchSourceOf(app.rooms)?.watch("a", {
      start: (_, { n }) => resolve(n),
      event() {},
    });
    return await promise;
  };
  const before = await position();
  await app.rooms.get("a").say("unseen");
  assert(await position() > before);
});

Deno.test("a client that has missed more than the buffer gets the state", async () => {
  await using app = await startApp({
    limits: { ...LONG.limits, buffer: 1_000 },
  });
  const [id] = await read(app, "event: start");
  for (let i = 0; i < 3; i++) await app.rooms.get("a").shout(600);
  assertEquals((await read(app, "data:", id))[1], ["start []"]);
});

Deno.test("each kind of answer ends with its lease, although its first request would still pass", async () => {
  await using app = await startApp({ limits: { recheck: 50 } });
  const texts = await Promise.all([
    app.send(EVENTS),
    app.send(EVENTS, undefined, SOURCE),
    app.send("/watch", [["rooms", "a"]]),
    app.send("/watch?client=1", [["rooms", "a"]]),
  ].map(async (answer) => await (await answer).text()));
  assertEquals(texts[0], ":\n\nevent: start\ndata: []\n\n");
  assertMatch(
    texts[1] ?? "",
    /^:\n\nretry: \d+\n\nevent: start\ndata: \[\]\nid: \S+\n\n$/,
  );
  assertEquals(texts[2], ":\n\nevent: start\ndata: [0,[]]\n\n");
  assertMatch(texts[3] ?? "", /event: open\n.*event: start\n.*event: renew\n/s);
  assertEquals(app.handler.counters.watches, 0);
});

for (
  const [route, body, start, event] of [
    [EVENTS, undefined, '["1"]', '"2"'],
    ["/watch", [["rooms", "a"]], '[0,["1"]]', '[0,"2"]'],
  ] as const
) {
  Deno.test(`a reader without cursors misses no event between two requests: ${route}`, async () => {
    await using app = await startApp({ limits: { recheck: 50 } });
    const room = app.rooms.get("a");
    await room.say("1");
    // No handover expires, however slow the machine is.
    const now = performance.now();
    performance.now = (): number => now;
    using _ = {
      [Symbol.dispose]: () => void Reflect.deleteProperty(performance, "now"),
    };
    const answer = async (authorization: string): Promise<string> =>
      await (await app.send(route, body, { authorization })).text();
    await answer("ada");
    await room.say("2");
    assertMatch(await answer("bob"), /\["1","2"\]/);
    assertEquals(
      await answer("ada"),
      `:\n\nevent: start\ndata: ${start}\n\nevent: event\ndata: ${event}\n\n`,
    );
  });
}

Deno.test("an EventSource outlasts a failure, and learns why it is refused", async () => {
  let isDown = false;
  const nameOf = (): string => {
    if (isDown) throw new Error("The database is down");
    return "ada";
  };
  await using app = await startApp({ ...LONG, nameOf });
  const [id] = await read(app, "event: start");
  const renew = (): Promise<Response> =>
    app.send(EVENTS, undefined, { ...SOURCE, "last-event-id": id });
  isDown = true;
  const failed = await renew();
  assertMatch(
    `${failed.status} ${await failed.text()}`,
    /^200 event: end\n.*internal.*\nretry: \d+\n\n$/,
  );
  isDown = false;
  app.users.delete("ada");
  assertMatch(
    await (await renew()).text(),
    /^event: end\n.*unauthorized.*\nid\n/,
  );
  assertEquals((await app.send(EVENTS, undefined, SOURCE)).status, 401);
});

Deno.test("a throw in authorize or in a rule has the status 500", async () => {
  await using app = await startApp();
  const fail = (): never => {
    throw new Error("The database is down");
  };
  const answer = (authorize: () => string): Promise<Response> =>
    gateway({
      authorize,
      objects: { rooms: { objects: app.rooms, watch: fail } },
      onError() {},
    })(
      new Request("http://app.test/watch", {
        method: "POST",
        body: '[["rooms","a"]]',
      }),
    );
  assertEquals((await answer(fail)).status, 500);
  assertMatch(
    await (await answer(() => "ada")).text(),
    /event: end\n.*"status":500/,
  );
});

Deno.test("renewals use up neither a user's requests nor the rate limit", async () => {
  let taken = 0;
  const rateLimit = {
    take: () => (taken++, Promise.resolve({ isAllowed: true } as never)),
  };
  await using app = await startApp({ limits: { requests: 1 }, rateLimit });
  for (let i = 0; i < 3; i++) await read(app, "event: start");
  assertEquals(
    [(await app.send("/objects/rooms/a/now", [])).status, taken],
    [200, 1],
  );
});

Deno.test("a refusal by onWatch reaches the client, and watches end with their node", async () => {
  await using app = await startApp(LONG);
  const open = await app.send(EVENTS);
  const { id } = await (await app.send("/jobs/sums", { data: [1], delay: 1e6 }))
    .json();
  const waiting = app.send(`/jobs/sums/${id}?wait=30`);
  await until(() => app.handler.counters.watches === 2);
  assertMatch(
    await (await app.send("/objects/rooms/gone/events")).text(),
    /"status":404.*Deleted/,
  );
  await app.node.drain();
  assertMatch(await open.text(), /event: end\n.*unavailable/);
  assertEquals(
    [
      (await waiting).status,
      (await app.send("/watch", [["rooms", "a"]])).status,
    ],
    [503, 503],
  );
  assertEquals(
    [(await app.send(EVENTS)).status, app.handler.counters.watches],
    [503, 0],
  );
});

Deno.test("a request without an id waits for the one that it replaces", async () => {
  await using app = await startApp({
    limits: { ...LONG.limits, watchesPerUser: 1 },
  });
  const first = await app.send("/watch", [["rooms", "a"]]);
  await readUntil(first, "event: start");
  const second = app.send("/watch", [["rooms", "a"]]);
  // The gateway gives no sign that the request waits. A pause that is too short cannot fail the test.
  await new Promise((resolve) => setTimeout(resolve, 20));
  await first.body?.cancel();
  await readUntil(await second, "event: start");
});

// The timer of its journals outlasts the test, and keeps no process alive.
Deno.test(
  "an application's own wrapper of objects can be watched and renewed",
  { sanitizeOps: false, sanitizeResources: false },
  async () => {
    await using app = await startApp();
    const objects: Pick<App["rooms"], "get" | "watch"> = {
      get: (key) => app.rooms.get(`tenant/${key}`),
      watch: (key, handler) => app.rooms.watch(`tenant/${key}`, handler),
    };
    const handler = gateway({
      authorize: () => "ada",
      objects: { rooms: { objects, watch: () => true } },
    });
    const api = client<typeof handler>("http://app.test", {
      fetch: (url, init) => handler(new Request(url, init)),
    });
    const heard = new Heard();
    const stop = api.rooms("a").watch(heard);
    await heard.is("open");
    await handler.recheck();
    await objects.get("a").say("1");
    await until(() => heard.events.length > 0);
    assert(heard.states.length === 1 && heard.events.join() === "1");
    stop();
  },
);
