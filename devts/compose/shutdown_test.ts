import { createNode, exitOnSignal } from "@devts/devts";
import { assertEquals, assertThrows } from "@std/assert";

/** A program whose handler takes some time. It prints a line when it works, and when it has. */
const WORKING = `
  import { createNode, exitOnSignal } from "@devts/devts";
  const options = { cluster: "demo", logLevel: "none" };
  const node = createNode(options);
  const { promise: told, resolve: tell } = Promise.withResolvers();
  exitOnSignal(node, { timeout: Number(Deno.args[0]), before: tell });
  exitOnSignal(createNode(options));
  node.on("work", async () => {
    console.log("working");
    // The work lasts beyond the signal, so that a program that ends early cuts it off.
    await told;
    await new Promise((resolve) => setTimeout(resolve, 300));
    console.log("done");
  });
  await node.listen("tcp://127.0.0.1:0");
  node.send(node.id, "work");
`;

/** A program that waits for an entry node, which never answers. */
const JOINING = `
  import { createNode, exitOnSignal } from "@devts/devts";
  const { addr } = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const node = createNode({ cluster: "demo", logLevel: "none" });
  exitOnSignal(node, { timeout: Number(Deno.args[0]) });
  exitOnSignal(createNode({ cluster: "demo", logLevel: "none" }));
  node.closed.then(() => console.log("closed"));
  console.log("joining");
  await node.join("tcp://127.0.0.1:" + addr.port);
`;

/** Length of an answer that exceeds the buffers of a connection, in bytes. */
const LONG = 20_000_000;

/** A program that waits for servers which are not there. */
const WAITING = `
  import { createNode, exitOnSignal } from "@devts/devts";
  import { coordination } from "@devts/devts/coordination";
  import { KeyedObject, objects } from "@devts/devts/objects";
  import { memoryStorage } from "@devts/devts/storage";
  const node = createNode({ cluster: "demo", id: "a", logLevel: "none" });
  exitOnSignal(node);
  const data = { voters: ["a", "b", "c"], storage: memoryStorage() };
  class Room extends KeyedObject { say() {} }
  const waits = {
    "ready of objects": () => node.use("rooms", objects(Room, data)).ready,
    "a call of an object": () => node.use("rooms", objects(Room, data)).get("lobby").say(),
    "ready of a coordination": () => node.use("one", coordination(data)).ready,
    "a lock": () => node.use("one", coordination(data)).lock("report"),
  };
  const result = waits[Deno.args[0]]();
  console.log("waiting");
  await result;
`;

/**
 * A program with a web server whose answers need the node. It prints the port and the request, and when
 * the node has drained. An endless answer is for "/endless", and one that exceeds all buffers for "/long".
 */
const WEB = `
  import { createNode, exitOnSignal } from "@devts/devts";
  import { inspect } from "@devts/devts/inspect";
  import { map } from "@devts/devts/state";
  import { createServer } from "node:http";
  const [kind, timeout] = Deno.args;
  const node = createNode({ cluster: "demo", logLevel: "none" });
  const orders = node.use("orders", map());
  const { promise: told, resolve: tell } = Promise.withResolvers();
  exitOnSignal(node, { timeout: Number(timeout), before: tell });
  node.closed.then(() => console.log("closed"));
  await node.listen("tcp://127.0.0.1:0");
  const probe = inspect(node);
  async function answer(url) {
    console.log(url);
    await told;
    if (url === "/endless") {
      setTimeout(() => console.log("late"), timeout * 0.9);
      await new Promise(() => {});
    }
    if (url === "/long") return new Uint8Array(${LONG});
    const { status } = await probe(new Request("http://localhost/ready"));
    await orders.set("order", status);
    return "paid, " + orders.get("order");
  }
  const at = { hostname: "127.0.0.1", port: 0 };
  if (kind === "node:http") {
    const server = createServer(async ({ url }, reply) => {
      if (url !== "/stream") return reply.end(await answer(url));
      reply.writeHead(200, { "content-type": "text/event-stream" }).write("event");
      console.log(url);
    });
    server.listen(at.port, at.hostname, () => console.log(server.address().port));
  } else {
    Deno.serve({ ...at, onListen: ({ port }) => console.log(port) },
      async ({ url }) => {
        const { pathname } = new URL(url);
        if (pathname !== "/stream") return new Response(await answer(pathname));
        const headers = { "content-type": "text/event-stream; charset=utf-8" };
        const start = (controller) => {
          controller.enqueue(new TextEncoder().encode("event"));
          setTimeout(() => console.log(pathname), 100);
        };
        return new Response(new ReadableStream({ start }), { headers });
      });
  }
`;

/** Sends a request to the web server of a program, and then SIGTERM to it. */
async function answerOf(
  kind: string,
  path: string,
  timeout: number,
  program = WEB,
): Promise<{ answer: string; rest: string; code: number }> {
  const child = new Deno.Command(Deno.execPath(), {
    args: ["eval", "--no-check", program, kind, String(timeout)],
    cwd: new URL(".", import.meta.url),
    stdout: "piped",
    stderr: "null",
  }).spawn();
  const output = child.stdout.pipeThrough(new TextDecoderStream()).values();
  const port = (await output.next()).value?.trim();
  const answer = fetch(`http://127.0.0.1:${port}${path}`)
    .then((response) => response.text()).catch(() => "none");
  assertEquals((await output.next()).value?.trim(), path);
  child.kill("SIGTERM");
  const rest = (await Array.fromAsync(output)).join("");
  return { answer: await answer, rest, code: (await child.status).code };
}

Deno.test({
  name:
    "with stopServers, Deno.serve is not wrapped, and answers before the node drains",
  ignore: Deno.build.os === "windows",
  async fn() {
    const program = `
      import { createNode, exitOnSignal } from "@devts/devts";
      const { serve } = Deno;
      const node = createNode({ cluster: "demo", logLevel: "none" });
      const told = Promise.withResolvers();
      exitOnSignal(node, { timeout: 60_000, stopServers: () => (told.resolve(), server.shutdown()) });
      node.closed.then(() => console.log("closed"));
      const server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen: ({ port }) => console.log(port) }, async () => {
        console.log("/order");
        await told.promise;
        console.log("answered");
        return new Response(serve === Deno.serve ? "original" : "wrapped");
      });`;
    assertEquals(await answerOf("", "/order", 0, program), {
      answer: "original",
      rest: "answered\nclosed\n",
      code: 0,
    });
  },
});

for (const kind of ["Deno.serve", "node:http"]) {
  Deno.test({
    name: `a signal lets a web server of ${kind} answer before the node drains`,
    ignore: Deno.build.os === "windows",
    async fn() {
      const expected = { answer: "paid, 503", rest: "closed\n", code: 0 };
      assertEquals(await answerOf(kind, "/order", 60_000), expected);
    },
  });

  Deno.test({
    name: `after a signal, ${kind} writes a long answer to its end`,
    ignore: Deno.build.os === "windows",
    async fn() {
      const { answer, ...end } = await answerOf(kind, "/long", 60_000);
      assertEquals(answer.length, LONG);
      assertEquals(end, { rest: "closed\n", code: 0 });
    },
  });

  Deno.test({
    name: `a signal does not wait for streams of events of ${kind}`,
    ignore: Deno.build.os === "windows",
    async fn() {
      // With this timeout, waiting for the stream would exceed the time of any test.
      const answer = kind === "Deno.serve" ? "event" : "none";
      const expected = { answer, rest: "closed\n", code: 0 };
      assertEquals(await answerOf(kind, "/stream", 2 ** 31 - 1), expected);
    },
  });

  Deno.test({
    name: `a request of ${kind} that never ends takes half of the timeout`,
    ignore: Deno.build.os === "windows",
    async fn() {
      const answer = kind === "Deno.serve" ? "" : "none";
      const expected = { answer, rest: "closed\n", code: 0 };
      assertEquals(await answerOf(kind, "/endless", 15_000), expected);
    },
  });
}

/** A program whose answers need a frozen object. */
const FROZEN = `
  import { createNode, exitOnSignal } from "@devts/devts";
  import { backup } from "@devts/devts/backup";
  import { KeyedObject, objects } from "@devts/devts/objects";
  import { memoryStorage } from "@devts/devts/storage";
  const node = createNode({ cluster: "demo", logLevel: "none", storage: memoryStorage() });
  exitOnSignal(node, { timeout: Number(Deno.args[1]) });
  const rooms = node.use("rooms", objects(class Room extends KeyedObject { say() {} }));
  await rooms.ready;
  const folder = await Deno.makeTempDir();
  await backup(node, folder + "/file", { freeze: true });
  await Deno.remove(folder, { recursive: true });
  Deno.serve({ hostname: "127.0.0.1", port: 0, onListen: ({ port }) => console.log(port) }, () => {
    console.log("/say");
    return rooms.get("lobby").say().catch(({ reason }) => new Response(reason));
  });
`;

Deno.test({
  name: "a signal ends the calls of requests that wait for a freeze",
  ignore: Deno.build.os === "windows",
  async fn() {
    assertEquals(await answerOf("Deno.serve", "/say", 2 ** 31 - 1, FROZEN), {
      answer: "closed",
      rest: "",
      code: 0,
    });
  },
});

/**
 * A program with a web server and a client that keeps its connection. The client sends its second request
 * when the program has got a signal. The program prints the end of the first answer, and then the second one.
 */
const KEPT = `
  import { createNode, exitOnSignal } from "@devts/devts";
  import { createServer } from "node:http";
  const [kind] = Deno.args;
  const node = createNode({ cluster: "demo", logLevel: "none" });
  node.on("stock", () => "12 in stock");
  const { promise: told, resolve: tell } = Promise.withResolvers();
  exitOnSignal(node, { timeout: 60_000, before: tell });
  const port = await new Promise((resolve) => {
    const at = { hostname: "127.0.0.1", port: 0 };
    if (kind === "node:http") {
      const server = createServer(async (_, reply) => reply.end(await node.call("stock")));
      server.listen(at.port, at.hostname, () => resolve(server.address().port));
    } else {
      Deno.serve({ ...at, onListen: ({ port }) => resolve(port) },
        async () => new Response(await node.call("stock")));
    }
  });
  const connection = await Deno.connect({ hostname: "127.0.0.1", port });
  const request = new TextEncoder().encode("GET / HTTP/1.1\\r\\nhost: localhost\\r\\n\\r\\n");
  const answers = connection.readable.pipeThrough(new TextDecoderStream()).values();
  await connection.write(request);
  for (let first = ""; !first.includes("12 in stock");) first += (await answers.next()).value;
  console.log("first");
  await told;
  await new Promise((resolve) => setTimeout(resolve, 0));
  await connection.write(request);
  const second = (await Array.fromAsync(answers)).join("").toLowerCase();
  console.log(second.match(/connection: .*/)?.[0].trim(), second.includes("12 in stock"));
`;

/**
 * A program whose node gets a WebSocket from a server of `Deno.serve`, and works for another node. It calls
 * `exitOnSignal` before or after that.
 */
const LINKED = `
  import { createNode, exitOnSignal } from "@devts/devts";
  import { websocket, webSocketListener } from "@devts/transport/websocket";
  const options = { cluster: "demo", logLevel: "none", transport: websocket(), insecure: true };
  const node = createNode({ ...options, id: "server" });
  const [order] = Deno.args;
  const { promise: told, resolve: before } = Promise.withResolvers();
  if (order === "before") exitOnSignal(node, { timeout: 60_000, before });
  const at = { hostname: "127.0.0.1", port: 0, onListen() {} };
  const { addr } = Deno.serve(at, (request, { remoteAddr }) =>
    listener.upgrade(request, remoteAddr));
  const listener = webSocketListener("ws://127.0.0.1:" + addr.port);
  const client = createNode({ ...options, id: "client" });
  await client.join(await node.listen(listener));
  if (order === "after") exitOnSignal(node, { timeout: 60_000, before });
  node.on("work", async () => {
    console.log("working");
    // The work lasts beyond the signal, so that a program that ends early cuts it off.
    await told;
    await new Promise((resolve) => setTimeout(resolve, 300));
    return "done";
  });
  await client.ready({ handles: "work" });
  console.log(await client.request("server", "work").catch((error) => error.message));
`;

/**
 * A program whose server of `Deno.serve` has a request, a WebSocket and a stream of events when it gets a
 * signal. Its node neither listens nor joins. A client in another process prints what it gets.
 */
const LONG_ANSWER = `
  import { createNode, exitOnSignal } from "@devts/devts";
  const signal = Promise.withResolvers();
  const node = createNode({ cluster: "demo", logLevel: "none" });
  exitOnSignal(node, { timeout: 60_000, before: signal.resolve });
  const asked = Promise.withResolvers();
  const at = { hostname: "127.0.0.1", port: 0, onListen() {} };
  const { addr } = Deno.serve(at, async (request) => {
    if (request.headers.has("upgrade")) return Deno.upgradeWebSocket(request).response;
    if (request.headers.get("accept") === "text/event-stream") {
      const start = (controller) => controller.enqueue(new TextEncoder().encode("event"));
      const headers = { "content-type": "text/event-stream" };
      return new Response(new ReadableStream({ start }), { headers });
    }
    asked.resolve();
    await signal.promise;
    return new Response(new Uint8Array(Number(Deno.args[0])));
  });
  const url = "127.0.0.1:" + addr.port;
  const client = new Deno.Command(Deno.execPath(), {
    args: ["eval", "const answer = await fetch(Deno.args[0]); console.log((await answer.bytes()).length)", "http://" + url],
  }).spawn();
  await asked.promise;
  const socket = new WebSocket("ws://" + url);
  await new Promise((resolve) => socket.onopen = resolve);
  const events = await fetch("http://" + url, { headers: { accept: "text/event-stream" } });
  await events.body.getReader().read();
  console.log("ready");
`;

/** Sends signals to a program after its first output. Returns its output and status. */
async function outcomeOf(
  program: string,
  argument: number | string,
  ...signals: readonly Deno.Signal[]
): Promise<{ text: string; code: number }> {
  const child = new Deno.Command(Deno.execPath(), {
    args: ["eval", "--no-check", program, String(argument)],
    cwd: new URL(".", import.meta.url),
    stdout: "piped",
    stderr: "null",
  }).spawn();
  let text = "";
  for await (const part of child.stdout.pipeThrough(new TextDecoderStream())) {
    if (text === "") { for (const signal of signals) child.kill(signal); }
    text += part;
  }
  return { text, code: (await child.status).code };
}

for (const kind of ["Deno.serve", "node:http"]) {
  Deno.test({
    name:
      `after a signal, ${kind} answers a kept connection once more, and ends it`,
    ignore: Deno.build.os === "windows",
    async fn() {
      const outcome = await outcomeOf(KEPT, kind, "SIGTERM");
      const text = "first\nconnection: close true\n";
      assertEquals(outcome, { text, code: 0 });
    },
  });
}

for (const length of [6, LONG]) {
  Deno.test({
    name: `a signal lets Deno.serve write an answer of ${length} bytes`,
    ignore: Deno.build.os === "windows",
    async fn() {
      const outcome = await outcomeOf(LONG_ANSWER, length, "SIGTERM");
      assertEquals(outcome, { text: `ready\n${length}\n`, code: 0 });
    },
  });
}

Deno.test({
  name: "a signal lets handlers finish, and ends the program with status 0",
  ignore: Deno.build.os === "windows",
  async fn() {
    for (const signal of ["SIGTERM", "SIGINT"] as const) {
      const outcome = await outcomeOf(WORKING, 60_000, signal, signal);
      assertEquals(outcome, { text: "working\ndone\n", code: 0 });
    }
    assertEquals(await outcomeOf(WORKING, 1, "SIGTERM"), {
      text: "working\n",
      code: 0,
    });
  },
});

for (const order of ["before", "after"]) {
  Deno.test({
    name:
      `a signal leaves WebSockets of Deno.serve from ${order} exitOnSignal() open until the node has drained`,
    ignore: Deno.build.os === "windows",
    async fn() {
      const outcome = await outcomeOf(LINKED, order, "SIGTERM");
      assertEquals(outcome, { text: "working\ndone\n", code: 0 });
    },
  });
}

Deno.test({
  name: "a signal ends a program that waits for join() with status 0",
  ignore: Deno.build.os === "windows",
  async fn() {
    const outcome = await outcomeOf(JOINING, 8_000, "SIGTERM");
    assertEquals(outcome, { text: "joining\nclosed\n", code: 0 });
  },
});

for (
  const call of [
    "ready of objects",
    "a call of an object",
    "ready of a coordination",
    "a lock",
  ]
) {
  Deno.test({
    name: `a signal ends a program that waits for ${call} with status 0`,
    ignore: Deno.build.os === "windows",
    async fn() {
      const outcome = await outcomeOf(WAITING, call, "SIGINT");
      assertEquals(outcome, { text: "waiting\n", code: 0 });
    },
  });
}

Deno.test("exitOnSignal() refuses a timeout out of range", async () => {
  await using node = createNode({ cluster: "demo" });
  assertThrows(() => exitOnSignal(node, { timeout: 0 }), RangeError);
  exitOnSignal(node)[Symbol.dispose]();
});

/** A program whose client sends two requests at once, and leaves without the responses. */
const PIPELINED = `
  import { createNode, exitOnSignal } from "@devts/devts";
  import { once } from "node:events";
  import { createServer } from "node:http";
  import { connect } from "node:net";
  exitOnSignal(createNode({ cluster: "demo", logLevel: "none" }), { timeout: 2 ** 31 - 1 });
  const server = createServer(() => {}).listen(0, "127.0.0.1");
  await once(server, "listening");
  const client = connect(server.address().port, "127.0.0.1");
  client.write("GET / HTTP/1.1\\r\\nHost: localhost\\r\\n\\r\\n".repeat(2));
  const [{ socket }] = await once(server, "request");
  client.destroy();
  await new Promise((resolve) => socket.once("close", resolve));
  Deno.kill(Deno.pid, "SIGTERM");
`;

Deno.test({
  name: "a signal does not wait for pipelined requests whose client has left",
  ignore: Deno.build.os === "windows",
  async fn() {
    const { code } = await new Deno.Command(Deno.execPath(), {
      args: ["eval", "--no-check", PIPELINED],
      cwd: new URL(".", import.meta.url),
      signal: AbortSignal.timeout(60_000),
    }).output();
    assertEquals(code, 0);
  },
});

/** Returns a program with a further listener, which signals itself from a handler. That ends only if `isShort`. */
function hosted(listener: string, isShort: boolean): string {
  return `
    import { createNode, exitOnSignal } from "@devts/devts";
    const node = createNode({ cluster: "demo", logLevel: "warn" });
    process.on("SIGTERM", ${listener});
    const told = Promise.withResolvers();
    exitOnSignal(node, { timeout: 60_000, before: told.resolve });
    node.on("work", () => {
      Deno.kill(Deno.pid, "SIGTERM");
      return ${isShort} ? told.promise : new Promise(() => {});
    });
    await node.listen("tcp://127.0.0.1:0");
    node.send(node.id, "work");`;
}

for (
  const [what, listener, isCut, status] of [
    ["calls process.exit", "() => setTimeout(process.exit, 0, 143)", true, 143],
    ["calls Deno.exit", "() => setTimeout(Deno.exit, 0, 143)", true, 143],
    ["drains", "() => node.drain().then(() => process.exit(0))", false, 0],
    ["does not exit", "() => {}", false, 0],
  ] as const
) {
  Deno.test({
    name: `the log ${
      isCut ? "warns" : "is silent"
    } if another listener ${what}`,
    ignore: Deno.build.os === "windows",
    async fn() {
      const { code, stderr } = await new Deno.Command(Deno.execPath(), {
        args: ["eval", "--no-check", hosted(listener, !isCut)],
        cwd: new URL(".", import.meta.url),
        signal: AbortSignal.timeout(60_000),
      }).output();
      const log = new TextDecoder().decode(stderr);
      const warnings = log.match(/exits before .* NEXT_MANUAL_SIG_HANDLE/g);
      assertEquals([code, warnings?.length ?? 0], [status, isCut ? 1 : 0], log);
    },
  });
}
