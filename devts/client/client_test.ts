import { Buffer } from "node:buffer";
import { assert, assertEquals, assertRejects } from "@std/assert";
import { propertiesOf } from "@devts/node/internal";
import { type App, Heard, startApp, until } from "../gateway/_app.ts";
import { client, type ClientOptions, store } from "./mod.ts";

/** Returns a client of Ada. `around` stands for the network. */
function clientOf(
  { handler }: App,
  around = (answer: Promise<Response>, _url: string) => answer,
  options: ClientOptions = {},
) {
  return client<App["handler"]>("http://app.test/api/", {
    headers: () => ({ authorization: "ada" }),
    fetch: (url, init) => around(handler(new Request(url, init)), url),
    ...options,
  });
}

Deno.test("a client has the types of its gateway", async () => {
  await using app = await startApp();
  const api = clientOf(app);
  const room = api.rooms("a/b ü?");
  const count: number = await room.say("hello");
  const now: string = await room.now();
  const sum: number = await api.sums.result(await api.sums.add([1, 2]));
  assertEquals([count, now, sum], [1, new Date(0).toJSON(), 3]);
  assertEquals(await app.rooms.get("a/b ü?").lines(), ["ada: hello"]);
  await api.ping.emit(1);
  // @ts-expect-error a wrong argument
  await assertRejects(() => room.say(1), Error, "Argument 1 is invalid");
  // @ts-expect-error a method of the class that is not listed
  await assertRejects(() => room.wipe(), Error, "no such route");
  // @ts-expect-error wrong data of a job
  await assertRejects(() => api.sums.add("1"), Error, "data is invalid");
  // @ts-expect-error wrong data of an event
  await assertRejects(() => api.ping.emit("1"), Error, "is invalid");
  // @ts-expect-error objects without a rule for watches
  assert(api.unwatched("a").watch);
  const failed = await api.sums.add([]);
  await assertRejects(() => api.sums.result(failed), Error, "has failed");
  await assertRejects(() => api.rooms("..").say(""), TypeError, "cannot be");
});

Deno.test("calls and jobs whose answers are lost take effect once, and events are not repeated", async () => {
  await using app = await startApp();
  let requests = 0;
  const api = clientOf(app, async (answer) => {
    const response = await answer;
    if (++requests % 3 === 1) throw new TypeError("connection reset");
    return requests % 3 ? new Response("<html>", { status: 502 }) : response;
  });
  assertEquals(await api.rooms("a").twice(), [1, 2]);
  await api.sums.add([1]);
  const counts = Object.values(await app.sums.counts());
  assertEquals(counts.reduce((sum, n) => sum + n), 1);
  await assertRejects(() => api.ping.emit(1), Error, "Cannot reach");
  assertEquals(requests, 7);
});

Deno.test("a client retries neither refusals nor past its time limit", async () => {
  await using app = await startApp();
  const refused = await assertRejects(() =>
    clientOf(app).rooms("a").fail(true)
  );
  const { status, message } = propertiesOf(refused);
  assertEquals(
    [status, message, app.handler.counters.requests],
    [409, "Taken", 1],
  );
  const down = clientOf(app, (answer) => answer.then(() => Promise.reject()), {
    timeout: 50,
  });
  const error = await assertRejects(() => down.rooms("a").now());
  assertEquals(propertiesOf(error).code, "unreachable");
});

Deno.test("watches share a connection, reconnect, and report their status", async () => {
  await using app = await startApp({ limits: { recheck: 600_000 } });
  let cut = new AbortController();
  let connections = 0;
  const api = clientOf(app, async (answer) => {
    connections++;
    const { body } = await answer;
    return new Response(body?.pipeThrough(new TransformStream(), cut));
  });
  const statuses: string[] = [];
  const stores = ["a", "b", "vault"].map((key) =>
    store(api.rooms(key), (lines, line) => [...lines, line])
  );
  const stops = stores.map(({ subscribe, getSnapshot }, at) =>
    subscribe(() => {
      const { status } = getSnapshot();
      if (at === 0 && statuses.at(-1) !== status) statuses.push(status);
    })
  );
  const shown = (): string =>
    stores.map(({ getSnapshot }) => Object.values(getSnapshot()).join(" "))
      .join("|");
  await until(() => shown() === " open| open| closed");
  await app.rooms.get("a").say("1\n\n\u2028");
  await until(() => shown() === "1\n\n\u2028 open| open| closed");
  assertEquals(connections, 1);
  cut.abort();
  cut = new AbortController();
  await app.rooms.get("b").say("2");
  await until(() => shown().endsWith("open|2 open| closed"));
  app.users.get("ada")?.barred.push("a");
  await app.handler.recheck();
  await until(() => shown().endsWith("closed|2 open| closed"));
  assertEquals(statuses, [
    "connecting",
    "open",
    "connecting",
    "open",
    "closed",
  ]);
  for (const stop of stops) stop();
  await until(() => app.handler.counters.watches === 0);
  assertEquals(connections, 3);
});

Deno.test("values arrive as the types say", async () => {
  await using app = await startApp();
  const api = clientOf(app);
  const values = [
    undefined,
    new Date(5),
    2n ** 60n,
    NaN,
    2 ** 60,
    new Map([[1, new Set(["a"])]]),
    Uint8Array.of(1),
    { $: 1 },
  ];
  const exact = client<App["handler"]>("http://app.test", {
    headers: { authorization: "ada" },
    fetch: (url, init) => app.handler(new Request(url, init)),
    exact: true,
  });
  assertEquals(await exact.rooms("a").echo(...values), values);
  assertEquals(
    await api.rooms("a").echo(...values),
    values.with(1, new Date(5).toJSON() as never),
  );
  assertEquals(app.received, [values, values]);
  assertEquals(await api.rooms("a").echo(Buffer.of(1)), [Uint8Array.of(1)]);
  const now: Date = await exact.rooms("a").now();
  assertEquals(now, new Date(0));
  // A schema may describe the JSON of a date.
  assertEquals(
    await api.rooms("a").find(undefined, now as never),
    `all since ${now.toJSON()}`,
  );
  await assertRejects(() => api.rooms("a").echo(/a/), TypeError, "RegExp");
  await assertRejects(
    () => exact.any.emit([undefined]),
    Error,
    "undefined is not data",
  );
  // Without `exact`, the data is sent as JSON.
  await api.any.emit({ row: ["Ada", undefined] });
  await until(() => JSON.stringify(app.received.at(-1)).includes("Ada"));
  assertEquals(app.received.at(-1), { row: ["Ada", null] });
  assertEquals(
    await (await app.send("/objects/rooms/a/now", [])).text(),
    '{"result":"1970-01-01T00:00:00.000Z"}',
  );
});

Deno.test("a client waits for a Retry-After in seconds or as a date", async () => {
  for (const after of ["60", new Date(Date.now() + 600_000).toUTCString()]) {
    let requests = 0;
    const fetch = (): Promise<Response> => {
      requests++;
      return Promise.resolve(
        new Response(null, { status: 503, headers: { "retry-after": after } }),
      );
    };
    await assertRejects(() =>
      client<App["handler"]>("", { fetch, timeout: 500 }).rooms("a").now()
    );
    assertEquals(requests, 1, after);
  }
});

Deno.test("only the gateway's own refusal closes a watch", async () => {
  let isDown = false;
  await using app = await startApp({
    nameOf() {
      if (isDown) throw new Error("The database is down");
      return "ada";
    },
  });
  const pages = [521, 401, 200].map((status) =>
    new Response("<h1>", { status })
  );
  const api = clientOf(app, async (answer) => {
    const page = pages.shift();
    if (page) await (await answer).body?.cancel();
    return page ?? await answer;
  });
  const heard = new Heard();
  const stop = api.rooms("a").watch(heard);
  await heard.is("open");
  isDown = true;
  await app.handler.recheck();
  await heard.is("connecting 500");
  await app.rooms.get("a").say("meanwhile");
  isDown = false;
  await heard.is("open");
  await until(() => heard.events.length > 0);
  assertEquals([heard.states, heard.events], [[[]], ["meanwhile"]]);
  const gone = new Heard();
  api.rooms("gone").watch(gone);
  await gone.is("closed 404");
  assertEquals(heard.statuses, [
    "connecting",
    "connecting 521",
    "open",
    "connecting 500",
    "open",
  ]);
  stop();
});

Deno.test("starting a watch does not disturb the others, even if the last request lingers", async () => {
  await using app = await startApp({ limits: { watchesPerUser: 3 } });
  // The server never learns that a request was aborted.
  const api = clientOf(
    app,
    async (answer) => new Response((await answer).body?.tee()[0]),
  );
  const all = [new Heard(), new Heard(), new Heard()];
  const stops = [];
  for (const [at, heard] of all.entries()) {
    stops.push(api.rooms(`${at}`).watch(heard));
    await app.rooms.get("0").shout(at);
    await heard.is("open");
  }
  await until(() => all[0]?.events.at(-1) === "xx");
  assertEquals(all[0]?.events.slice(-2), ["x", "xx"]);
  for (const { states, statuses } of all) {
    assertEquals([states.length, statuses], [1, ["connecting", "open"]]);
  }
  for (const stop of stops) stop();
});

Deno.test("the client takes under 7 KB, minified and gzipped", async () => {
  const { stdout, success } = await new Deno.Command(Deno.execPath(), {
    args: ["bundle", "--minify", new URL("mod.ts", import.meta.url).pathname],
  }).output();
  assert(success && stdout.length > 1_000);
  const zipped = new Blob([stdout]).stream()
    .pipeThrough(new CompressionStream("gzip"));
  const { length } = await new Response(zipped).bytes();
  assert(length < 7_000, `${length} bytes`);
});

Deno.test("the wait for a result does not count towards the time limit", async () => {
  await using app = await startApp();
  const id = await clientOf(app).sums.add([1, 2], { delay: 400 });
  const api = client<App["handler"]>("http://app.test", {
    headers: { authorization: "ada" },
    async fetch(url, init) {
      const answer = await app.handler(new Request(url, init));
      init.signal?.throwIfAborted();
      return answer;
    },
    timeout: 100,
  });
  assertEquals(await api.sums.result(id), 3);
});

Deno.test("a call tells a gateway that does not answer from one that it cannot reach", async () => {
  const api = client<App["handler"]>("/api", {
    fetch: (_, { signal }) =>
      new Promise((_, reject) =>
        signal?.addEventListener("abort", () => reject(signal.reason))
      ),
    timeout: 50,
  });
  const error = await assertRejects(
    () => api.rooms("a").now(),
    Error,
    "/api was not answered in time",
  );
  assertEquals(propertiesOf(error).code, "unreachable");
});

Deno.test("a call stops at its time limit, although the clock is set back", async () => {
  const { now } = Date;
  using _ = { [Symbol.dispose]: () => void (Date.now = now) };
  let requests = 0;
  const api = client<App["handler"]>("", {
    fetch() {
      Date.now = () => now() - 3_600_000;
      const status = ++requests < 5 ? 503 : 400;
      return Promise.resolve(new Response(null, { status }));
    },
    timeout: 50,
  });
  await assertRejects(() => api.rooms("a").now(), Error, "Status 503");
});

Deno.test("a signal ends the wait for a result also between two attempts", async () => {
  const abort = new AbortController();
  const api = client<App["handler"]>("", {
    fetch() {
      setTimeout(() => abort.abort(new Error("enough")), 20);
      const headers = { "retry-after": "3600" };
      return Promise.resolve(new Response(null, { status: 503, headers }));
    },
    timeout: 3_600_000,
  });
  await assertRejects(() => api.sums.result("a", abort), Error, "enough");
});
