import { assert, assertEquals, assertMatch, assertThrows } from "@std/assert";
import { mock } from "node:test";
import { contract, createNode } from "@devts/devts";
import { ObjectError } from "@devts/node/objects";
import { SHARE, type SharedCallOptions } from "@devts/node/objects/internal";
import * as fc from "fast-check";
import { z } from "zod";
import { testSeeds } from "../../tests/harness/seeds.ts";
import { JobError } from "../jobs/mod.ts";
import { readUntil, startApp, until } from "./_app.ts";
import { definitionOf } from "./definition.ts";
import { Problems } from "./errors.ts";
import { gateway } from "./mod.ts";
import { readerTexts, textsOf } from "./watches/texts.ts";
import { MAX_RUNNING } from "./turns.ts";
import { callerOf } from "./users.ts";

const SAY = "/objects/rooms/a/say";
const EVENTS = "/objects/rooms/a/events";
const BOB = { authorization: "bob" };

/** Returns the status of an answer, with the code of its error. */
async function outcome(answer: Promise<Response>): Promise<string> {
  const response = await answer;
  const { error } = await response.json();
  return [response.status, error?.code].join(" ").trim();
}

Deno.test("nothing unlisted can be reached", async () => {
  await using app = await startApp();
  await app.rooms.get("a").say("kept");
  const names = [
    ...Object.getOwnPropertyNames(Object.prototype),
    ...["wipe", "lines", "onWatch", "onAlarm", "store", "emit", "setAlarm"],
    ...["get", "size", "prototype", "Say", "say.call", "say%2F", "", "%20say"],
    "idempotent%20wipe",
  ];
  const posts = names.flatMap((name) => [
    `/objects/rooms/a/${name}`,
    `/objects/${name}/a/say`,
    `/objects/rooms/a/say/${name}`,
    `/jobs/${name}`,
    `/events/${name}`,
    `/${name}`,
  ]);
  for (const path of [...posts, "/objects/unwatched/a/say", "/jobs/closed"]) {
    assertEquals(await outcome(app.send(path, ["x"])), "404 not_found", path);
  }
  const id = await app.sums.add([1]);
  for (const name of [...names, "unwatched"]) {
    const path = `/objects/${name}/a/events`;
    assertEquals(await outcome(app.send(path)), "404 not_found", path);
    const all = await app.send("/watch", [[name, "a"]]);
    assertMatch(await all.text(), /^:\n\nevent: end\n.*not_found.*\n\n$/);
  }
  for (const path of [`/jobs/closed/${id}`, `/jobs/sums/${id}`]) {
    assertEquals(await outcome(app.send(path)), "404 not_found", path);
  }
  assertEquals(await outcome(app.send(SAY)), "405 method_not_allowed");
  assertEquals(await app.rooms.get("a").lines(), ["kept"]);
  assertEquals(app.errors, []);
});

testSeeds("no path or body makes the gateway fail", 1, async (seed) => {
  await using app = await startApp({ limits: { requests: Infinity } });
  const segment = fc.oneof(
    fc.string(),
    fc.constantFrom("rooms", "a", "say", "sums", "%", "%ff"),
  );
  const path = fc.oneof(
    fc.constantFrom(SAY, "/jobs/sums", "/events/ping", "/watch"),
    fc.tuple(
      fc.constantFrom("/objects", "/jobs", "/events"),
      fc.array(segment, { maxLength: 4 }),
    )
      .map(([first, rest]) => [first, ...rest].join("/")),
  );
  const options = fc.dictionary(
    fc.constantFrom("id", "key", "delay", "priority", "replace"),
    fc.jsonValue(),
  );
  const body = fc.oneof(
    fc.string(),
    fc.json(),
    options.map((options) => JSON.stringify({ data: [1], ...options })),
  );
  await fc.assert(
    fc.property(path, body, async (path, body) => {
      const response = await app.send(path, body);
      await response.body?.cancel();
      return response.status < 500;
    }),
    { seed, numRuns: 500 },
  );
  assertEquals(app.errors, []);
});

Deno.test("each route needs a user and a right, and only listed origins are served", async () => {
  await using app = await startApp({ origins: ["https://Friend.test:443/"] });
  for (
    const path of [SAY, "/jobs/sums", "/events/ping", "/watch", "/openapi.json"]
  ) {
    const answer = app.send(path, [], { authorization: "eve" });
    assertEquals(await outcome(answer), "401 unauthorized");
  }
  for (
    const answer of [
      app.send("/objects/rooms/vault/events"),
      app.send("/objects/rooms/%76ault/say", ["x"]),
      app.send("/jobs/sums", { data: [1, 2, 3] }, BOB),
      app.send("/events/ping", 1, BOB),
    ]
  ) assertEquals(await outcome(answer), "403 forbidden");
  const vouched = { origin: "http://a.test", "devts-origin": "http://a.test" };
  const asked = { method: "OPTIONS", headers: { origin: vouched.origin } };
  assertEquals(
    await outcome(app.handler(new Request(`http://app.test${SAY}`, asked))),
    "403 origin",
  );
  for (
    const [expected, headers] of [
      ["403 origin", { origin: "https://other.test" }],
      ["403 origin", { origin: "null" }],
      ["403 origin", { origin: "http://app.test:81" }],
      ["403 origin", { "sec-fetch-site": "same-site" }],
      ["403 origin", vouched],
      ["403 origin", { ...vouched, "x-forwarded-host": "a.test" }],
      ["403 origin", { ...vouched, "sec-fetch-site": "cross-site" }],
      ["200", { origin: "http://app.test" }],
      ["200", { origin: "https://a.test", "sec-fetch-site": "same-origin" }],
      ["200", { origin: "http://app.test", "x-forwarded-host": "a.test" }],
    ] as const
  ) assertEquals(await outcome(app.send(SAY, ["x"], headers)), expected);
  const headers = {
    origin: "https://friend.test",
    "sec-fetch-site": "cross-site",
  };
  const preflight = await app.handler(
    new Request(`http://app.test${SAY}`, { method: "OPTIONS", headers }),
  );
  for (const response of [preflight, await app.send(SAY, ["x"], headers)]) {
    assert(response.ok);
    assertEquals(
      response.headers.get("access-control-allow-origin"),
      headers.origin,
    );
  }
});

Deno.test("the refusal of an unproven origin names the lines to add, and is reported once", async () => {
  await using app = await startApp();
  const headers = { origin: "http://shop.test:81" };
  const { error } = await (await app.send(SAY, ["x"], headers)).json();
  assert(error.message.includes("proxy_set_header Host $http_host;"));
  assert(error.message.includes('origins: ["http://shop.test:81"]'));
  assertEquals(await outcome(app.send(SAY, ["x"], headers)), "403 origin");
  assertEquals(app.errors.map(String), [`Error: ${error.message}`]);
});

Deno.test("errors show only what the application has made public", async () => {
  await using app = await startApp();
  const hidden = await app.send("/objects/rooms/a/fail", [false]);
  assertEquals(hidden.status, 500);
  assert(!(await hidden.text()).includes("secret"));
  assertEquals(app.errors.map(String), ["Error: secret"]);
  assertEquals(await (await app.send("/objects/rooms/a/fail", [true])).json(), {
    error: { status: 409, code: "refused", message: "Taken" },
  });
  const { id } = await (await app.send("/jobs/sums", { data: [] })).json();
  const job = await (await app.send(`/jobs/sums/${id}?wait=30`)).text();
  assert(job.includes('"failed"') && !job.includes("secret"), job);
  await app.node.close();
  assertEquals(await outcome(app.send(SAY, ["x"])), "503 unavailable");
});

Deno.test("idempotency keys and the ids of jobs belong to their user", async () => {
  await using app = await startApp();
  const answer = async (path: string, body: unknown, user = {}) =>
    await (await app.send(path, body, { "idempotency-key": "1", ...user }))
      .json();
  assertEquals(await answer(SAY, ["x"]), { result: 1 });
  assertEquals(await answer(SAY, ["x"], BOB), { result: 2 });
  assertEquals(await answer(SAY, ' [ "x" ]'), { result: 1 });
  assertEquals(await answer(SAY, ["y"]), { result: 3 });
  for (const job of [{ data: [1] }, { data: [1], id: "mine" }]) {
    const { id } = await answer("/jobs/sums", job);
    assertEquals(await answer("/jobs/sums", job), { id });
    assert((await answer("/jobs/sums", job, BOB)).id !== id);
    assertEquals(
      (await answer(`/jobs/sums/${id}?wait=30`, undefined)).result,
      1,
    );
    assertEquals(
      (await answer(`/jobs/sums/${id}`, undefined, BOB)).error.status,
      404,
    );
  }
  assertEquals((await answer("/events/ping", 1)).error.status, 400);
  const pings: unknown[] = [];
  app.node.on("ping", (data) => void pings.push(data));
  assertEquals(await outcome(app.send("/events/ping", 7)), "202");
  await until(() => pings[0] === 7);
});

Deno.test("a schema that an event's route shares with the contract transforms once", async () => {
  const cents = z.number().transform((euros) => 100 * euros);
  const name = z.object({ name: z.string() });
  // It throws for its own output.
  const tags = z.preprocess(
    (text: string) => text.split(","),
    z.array(z.string()),
  );
  await using node = createNode({
    cluster: "test",
    contract: contract({
      paid: { data: cents },
      tipped: { data: cents },
      named: { data: name },
      tagged: { data: tags },
    }),
  });
  await using plain = createNode({ cluster: "test" });
  const got: unknown[] = [];
  node.on("paid", (data) => void got.push(data));
  node.on("tipped", (data) => void got.push(data));
  node.on("tagged", (data) => void got.push(data));
  plain.on("named", (data) => void got.push(data));
  await plain.listen("tcp://127.0.0.1:0");
  await plain.join(await node.listen("tcp://127.0.0.1:0"));
  await node.ready({ handles: "named" });
  const emit = (): boolean => true;
  const handler = gateway({
    authorize: () => "ada",
    events: {
      paid: { node, emit, data: cents },
      tipped: { node, emit, data: z.string().transform(Number) },
      named: { node, emit, data: name },
      tagged: { node, emit, data: tags },
    },
  });
  const events = {
    paid: 5,
    tipped: "5",
    named: { name: "ada", age: 36 },
    tagged: "a,b",
  };
  for (const [at, [event, data]] of Object.entries(events).entries()) {
    const body = JSON.stringify(data);
    const url = `http://app.test/api/events/${event}`;
    const answer = handler(new Request(url, { method: "POST", body }));
    assertEquals(await outcome(answer), "202");
    await until(() => got.length > at);
  }
  assertEquals(got, [500, 500, { name: "ada" }, ["a", "b"]]);
});

Deno.test("users of each form have an id of their own", () => {
  const definition = definitionOf({ authorize() {} });
  const users = ["ada", 0, { id: 7, seen: 1 }, { sub: "eve" }, { name: "bob" }];
  assertEquals(
    users.map((user) => callerOf(definition, user).id),
    ["ada", "0", "7", "eve", '{"name":"bob"}'],
  );
  const open = definitionOf({ authorize() {}, allowAnonymous: true });
  assertEquals(callerOf(open, {}).id, "{}");
  class Plain {
    constructor(readonly name: string) {}
    greet(): void {}
    get tags(): string[] {
      return [this.name];
    }
  }
  Object.assign(Plain.prototype, { kind: "user" });
  const withRoles = { name: "bob", roles: new Set(["staff"]) };
  assertEquals(
    callerOf(definition, withRoles).id,
    '{"name":"bob","roles":["staff"]}',
  );
  assertEquals(callerOf(definition, new Plain("bob")).id, '{"name":"bob"}');
  assertEquals(callerOf(definition, { id: new URL("a:b") }).id, '"a:b"');
});

Deno.test("users that cannot be told apart are refused, with the remedy", async () => {
  class Private {
    readonly role = "customer";
    readonly #email = "ada@example.com";
    email(): string {
      return this.#email;
    }
  }
  class Getter {
    readonly role = "customer";
    get email(): string {
      return "ada@example.com";
    }
  }
  const emails = new WeakMap<object, string>();
  class Weak {
    readonly role = "customer";
    constructor() {
      emails.set(this, "ada@example.com");
    }
    get title(): string {
      return `${this.role} ${emails.get(this)}`;
    }
  }
  const cyclic: Record<string, unknown> = { role: "customer" };
  cyclic.self = cyclic;
  const users = [
    ...[
      [],
      { email: undefined },
      { id() {} },
      { id: "" },
      { id: NaN },
      { id: {} },
      cyclic,
    ],
    ...[new Private(), new Getter(), new Map([["id", 1]]), {
      role: "customer",
      profile: new Private(),
    }],
    Object.defineProperty({ role: "customer" }, "email", { value: "a" }),
    new Weak(),
    new class {
      readonly role = "customer";
      get profile(): Promise<never> {
        return Promise.reject(new Error("not loaded"));
      }
    }(),
    Object.assign(Object.create({ email: "a" }), { role: "customer" }),
  ];
  for (const [at, user] of users.entries()) {
    const errors: unknown[] = [];
    const api = gateway({
      authorize: () => user,
      onError: (error) => void errors.push(error),
    });
    const { error } = await (await api(new Request("http://a/openapi.json")))
      .json();
    assertMatch(
      `${error?.status} ${error?.message}`,
      /^500 .*`userId`/,
      `user ${at}`,
    );
    assertEquals(errors.length, 1);
  }
  const definition = definitionOf({ authorize() {}, userId: () => "" });
  assertThrows(() => callerOf(definition, "ada"), TypeError, "`userId` must");
});

Deno.test("only a failure that a retry can mend has status 503", async () => {
  await using app = await startApp();
  assertEquals(
    await outcome(app.send("/objects/rooms/a/pay", [])),
    "500 internal",
  );
  const thrown = (name: string, more = {}): Error =>
    Object.assign(new Error(name), { name }, more);
  const problems = new Problems(() => {});
  assertEquals(
    [
      new ObjectError("full", ""),
      new ObjectError("method", ""),
      new ObjectError("conflict", ""),
      // As from the method of an object, whose result is stored.
      thrown("ObjectError"),
      thrown("ClosedError"),
    ].map((error) => problems.of(error).status),
    [503, 503, 500, 500, 500],
  );
  const full = { add: () => Promise.reject(new JobError("1", "full")) };
  const api = gateway({
    authorize: () => "ada",
    jobs: { full: { jobs: full, add: () => true } },
    onError() {},
  });
  const request = new Request("http://a/jobs/full", {
    method: "POST",
    body: '{"data":1}',
  });
  assertEquals(await outcome(api(request)), "503 unavailable");
});

Deno.test("a retry joins the method that still runs, and each user has a share of a key's results", async () => {
  const { promise, resolve } = Promise.withResolvers<number>();
  const shares = new Set<unknown>();
  let runs = 0;
  const get = (_key: string, options?: SharedCallOptions) => {
    if (options) shares.add(options[SHARE]);
    return { touch() {} };
  };
  const api = gateway({
    authorize: ({ headers }) => headers.get("authorization"),
    objects: {
      rooms: {
        objects: { get, watch() {} },
        call: () => true,
        methods: { slow: (room) => (room.touch(), runs++, promise) },
      },
    },
  });
  const answers = ["ada", "ada", "bob"].map((authorization) => {
    const headers = { authorization, "idempotency-key": "1" };
    return api(
      new Request("http://a/objects/rooms/a/slow", { method: "POST", headers }),
    );
  });
  await until(() => runs >= 2);
  resolve(7);
  for (const answer of answers) {
    assertEquals(await (await answer).json(), { result: 7 });
  }
  assertEquals([runs, shares.size], [2, 2]);
});

Deno.test("sizes, rates and watches have limits", async () => {
  const limits = {
    body: 100,
    requests: 12,
    watchesPerUser: 2,
    watches: 3,
    recheck: 600_000,
  };
  await using app = await startApp({ limits });
  assertEquals(await outcome(app.send(SAY, ["x".repeat(97)])), "413 too_large");
  for (
    const body of [
      "[".repeat(40) + "]".repeat(40),
      '["a", 1]',
      "{}",
      '["\\ud800"]',
    ]
  ) {
    assertEquals(await outcome(app.send(SAY, body)), "400 invalid");
  }
  const job = { data: [], attempts: 1e9 };
  assertEquals(await outcome(app.send("/jobs/sums", job)), "400 invalid");
  const open = [await app.send(EVENTS), await app.send(EVENTS)];
  assertEquals(await outcome(app.send(EVENTS)), "429 too_many_watches");
  open.push(await app.send(EVENTS, undefined, BOB));
  assertEquals(
    await outcome(app.send(EVENTS, undefined, BOB)),
    "503 too_many_watches",
  );
  for (const { body } of open) await body?.cancel();
  assertEquals(app.handler.counters.watches, 0);
  await until(async () =>
    await outcome(app.send(SAY, ["x"])) === "429 rate_limited"
  );
  assertEquals(await outcome(app.send(SAY, ["x"], BOB)), "200");
});

Deno.test("a watch ends when its reader is slow, or its user has logged out", async () => {
  await using app = await startApp({
    limits: { buffer: 1_000, recheck: 600_000 },
  });
  await app.rooms.get("a").say("a state can exceed the buffer".repeat(100));
  const slow = await app.send(EVENTS);
  const fast = await app.send(EVENTS, undefined, BOB);
  await readUntil(fast, "event: start");
  for (let i = 0; i < 10; i++) {
    assertEquals(app.handler.counters.watches > 0, true);
    await app.rooms.get("a").shout(600);
    await readUntil(fast, "xxx");
  }
  assertMatch(await slow.text(), /^event: end\n.*too_slow.*\n\n$/);
  app.users.delete("bob");
  await app.handler.recheck();
  await readUntil(fast, "unauthorized");
  assertEquals(app.handler.counters.watches, 0);
});

Deno.test("the description has the listed routes, and a prefix can be fixed", async () => {
  await using app = await startApp({ prefix: "/api/" });
  const { servers, paths } = await (await app.send("/openapi.json")).json();
  assertEquals(servers, [{ url: "/api" }]);
  assertEquals(Object.keys(paths), [
    ...["say", "twice", "fail", "now", "echo", "find", "pay", "events"].map((
      name,
    ) => `/objects/rooms/{key}/${name}`),
    ...[
      "/watch",
      "/jobs/sums",
      "/jobs/sums/{id}",
      "/events/ping",
      "/events/any",
    ],
  ]);
  const { content } = paths["/objects/rooms/{key}/say"].post.requestBody;
  assertEquals(content["application/json"].schema.prefixItems, [{
    type: "string",
    maxLength: 100,
  }]);
  assertEquals(await outcome(app.send(`/more${SAY}`, ["x"])), "404 not_found");
});

Deno.test("a misspelt or missing option is refused", () => {
  const objects = { watch() {} };
  const authorize = (): null => null;
  for (
    const [options, message] of [
      [{}, "authorize must be"],
      [{ authorize, ratelimit: {} }, "write `rateLimit`"],
      [
        { authorize, objects: { a: { objects, calls: authorize } } },
        'no "calls"',
      ],
      [
        { authorize, objects: { a: { objects, watch: true } } },
        "watch must be",
      ],
      [{ authorize, origins: ["*"] }, "is no origin"],
      [{ authorize, limits: { body: "1mb" } }, "limits.body"],
    ] as const
  ) assertThrows(() => gateway(options as never), TypeError, message);
});

Deno.test("another unknown option is reported with its line", async () => {
  const warn = mock.method(console, "warn", () => {});
  using _ = { [Symbol.dispose]: () => warn.mock.restore() };
  const api = gateway({ authorize: () => "ada", colour: "red" });
  assertMatch(
    String(warn.mock.calls[0]?.arguments),
    /no option `colour`.*gateway_test\.ts/,
  );
  assertEquals((await api(new Request("http://a/openapi.json"))).status, 200);
});

Deno.test("a user's slow calls leave room for those of others, and all run in order", async () => {
  await using app = await startApp();
  const gate = Promise.withResolvers<void>();
  const started: number[] = [];
  const run = (_room: unknown, user: unknown, n: number): unknown =>
    user === "ada" && started.push(n) && gate.promise;
  const handler = gateway({
    authorize: ({ headers }) => headers.get("authorization"),
    objects: {
      rooms: {
        objects: app.rooms,
        call: () => true,
        methods: { run: { args: [z.number()], run } },
      },
    },
  });
  const call = async (authorization: string, n: number): Promise<number> =>
    (await handler(
      new Request("http://app.test/objects/rooms/a/run", {
        method: "POST",
        headers: { authorization },
        body: `[${n}]`,
      }),
    )).status;
  const numbers = [...Array(MAX_RUNNING + 10).keys()];
  const calls = numbers.map((n) => call("ada", n));
  await until(() => started.length >= MAX_RUNNING);
  assertEquals([await call("bob", 0), started.length], [200, MAX_RUNNING]);
  gate.resolve();
  assertEquals(new Set(await Promise.all(calls)), new Set([200]));
  assertEquals(started, numbers);
});

Deno.test("a method needs a rule, and gets only the arguments that have a schema", async () => {
  await using app = await startApp();
  const [authorize, call] = [() => "ada", () => true];
  const open = { objects: app.rooms, methods: { any: () => 1 } };
  assertThrows(
    () => gateway({ authorize, objects: { open } }),
    TypeError,
    "objects.open.methods need the rule call",
  );
  const say = (_room: unknown, _user: unknown, line: string): string => line;
  const bare = { objects: app.rooms, call, methods: { say } };
  assertThrows(
    // @ts-expect-error: the types need `args` too
    () => gateway({ authorize, objects: { bare } }),
    TypeError,
    "objects.bare.methods.say takes arguments",
  );
  const add = (_room: unknown, _user: unknown, n = 1): number => 100 + n;
  const rooms = { objects: app.rooms, call, methods: { add } };
  const api = gateway({ authorize, objects: { rooms } });
  const statusOf = async (body: string): Promise<number> =>
    (await api(
      new Request("http://a/objects/rooms/a/add", { method: "POST", body }),
    )).status;
  assertEquals([await statusOf("[]"), await statusOf('["5"]')], [200, 400]);
});

Deno.test("plain HTTP gets the content of sets, maps and buffers, in results, events and messages", async () => {
  await using app = await startApp();
  const value = [new Map([["a", new Set([1])]]), Uint8Array.of(2).buffer, {}];
  const text = '[[["a",[1]]],[2],{}]';
  const rooms = {
    objects: app.rooms,
    call: () => true,
    methods: { all: () => value },
  };
  const api = gateway({ authorize: () => "ada", objects: { rooms } });
  const answer = await api(
    new Request("http://a/objects/rooms/a/all", { method: "POST" }),
  );
  assertEquals(await answer.text(), `{"result":${text}}`);
  assertEquals(textsOf(value).plain, text);
  assertEquals(readerTexts([1n, value]).plain, `["1",${text}]`);
});
