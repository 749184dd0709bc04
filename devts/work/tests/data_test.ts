/** What arrives of the data of jobs, topics, workflows and objects, and of the errors of objects. */
import { z } from "zod";
import {
  assertEquals,
  assertInstanceOf,
  assertRejects,
  assertThrows,
} from "@std/assert";
import { Buffer } from "node:buffer";
import { createNode, type Node } from "@devts/devts";
import { client } from "@devts/devts/client";
import { gateway } from "@devts/devts/gateway";
import { KeyedObject, objects } from "@devts/devts/objects";
import { memoryStorage } from "@devts/devts/storage";
import { memory } from "@devts/devts/transport/memory";
import { propertiesOf } from "@devts/node/internal";
import type { Codec } from "@devts/protocol";
import { msgpack } from "@devts/protocol/msgpack";
import { msgpackr } from "@devts/protocol/msgpackr";
import { Log } from "../../../node/tests/_support.ts";
import { jobs, PermanentError, RetryLater } from "../../jobs/mod.ts";
import { topic } from "../../topics/mod.ts";
import { workflow } from "../../workflows/mod.ts";
import { verdictOf } from "../attempts/retries.ts";
import { forCommand } from "../registry.ts";

const LONG = Buffer.alloc(70_000, 1);
const VALUES: readonly unknown[] = [
  Buffer.from("%PDF"),
  Buffer.alloc(300, 1),
  { file: LONG },
  [new Map([["a", Buffer.of(1)]]), undefined],
  Array.from({ length: 20 }, () => Buffer.of(1)),
  { bytes: Uint8Array.of(1), cells: [new Set([undefined]), null] },
  new Uint8Array(LONG),
  {
    plain: [Uint8Array.of(0xc6, 0, 0), new Uint8Array(0), new Uint8Array(300)],
    floats: Float32Array.of(1),
    buffers: new Set([Buffer.of(), Buffer.alloc(300, 1), LONG]),
    7: Buffer.of(7),
    last: Uint8Array.of(1),
  },
];

class Declined extends PermanentError {
  override name = "Declined";
}
class HttpError extends Error {
  status = 429;
  config = { token: "secret" };
}
/** An application may have a class of this name for its payment gateway. */
class GatewayError extends Error {
  code = 502;
}
const ERRORS = {
  declined: new Declined("no funds"),
  later: new RetryLater(7_000),
  http: new HttpError("slow down"),
  payment: new GatewayError("secret"),
  timeout: Object.assign(new Error("late"), {
    name: "TimeoutError",
    reason: "timeout",
  }),
};

class Shelf extends KeyedObject<unknown> {
  echo(...args: unknown[]): unknown[] {
    return args;
  }
  keep(value: unknown): unknown {
    this.store.set("value", value);
    this.emit(value);
    return this.store.get("value");
  }
  file(): Uint8Array {
    return Buffer.of(1);
  }
  fail(name: keyof typeof ERRORS): void {
    throw ERRORS[name];
  }
}

function nodeOf(codec: Codec = msgpackr()): Node {
  return createNode({
    cluster: "test",
    codec,
    storage: memoryStorage(),
    transport: memory(),
    logLevel: "none",
  });
}

for (const codec of [msgpackr, msgpack]) {
  Deno.test(`buffers and undefined in arrays arrive in every feature, with ${codec.name}()`, async () => {
    await using node = nodeOf(codec());
    const shelves = node.use("shelves", objects(Shelf));
    const shelf = shelves.get("a");
    const queue = node.use("queue", jobs<unknown, unknown>());
    const log = node.use("log", topic<unknown>());
    const runs = node.use("runs", workflow((_, input: unknown) => input));
    await node.start();
    queue.work((data) => data);
    const events: unknown[] = [];
    const started = Promise.withResolvers<unknown>();
    using _watch = shelves.watch("a", {
      start: started.resolve,
      event: (event) => void events.push(event),
    });
    await started.promise;
    for (const value of VALUES) {
      assertEquals(await shelf.keep(value), value);
      assertEquals(await queue.result(await queue.add(value)), value);
      assertEquals(await runs.result(await runs.start(value)), value);
      await log.publish(value);
    }
    const messages = log.read({ from: "start", follow: false });
    assertEquals(await Array.fromAsync(messages, ({ data }) => data), VALUES);
    assertEquals(events, VALUES);
    assertEquals(await shelf.echo(LONG), [LONG]);
    assertEquals(await shelf.echo(undefined, 2), [undefined, 2]);
  });
}

Deno.test("each feature warns once if a long Buffer loses its class", async () => {
  const log = new Log();
  await using node = createNode({
    cluster: "test",
    storage: memoryStorage(),
    transport: memory(),
    logger: log,
  });
  const shelf = node.use("shelves", objects(Shelf)).get("a");
  const queue = node.use("queue", jobs<unknown, unknown>());
  await node.start();
  const count = (): number =>
    log.of("warn").filter((line) => line.includes("a Buffer will")).length;
  queue.work(() => LONG);
  assertEquals(await queue.result(await queue.add({ file: LONG })), LONG);
  await shelf.echo(LONG);
  assertEquals(count(), 0);
  const plain = new Uint8Array(LONG);
  assertEquals(await shelf.keep(LONG), plain);
  assertEquals(await shelf.echo(LONG, plain), [plain, plain]);
  await queue.add(LONG);
  assertEquals(count(), 2);
});

Deno.test("data that would change is refused, with advice that keeps its value", async () => {
  await using node = nodeOf();
  const shelf = node.use("shelves", objects(Shelf)).get("a");
  await node.start();
  for (
    const [value, why] of [
      [[{ "devts:mark": null }], "would arrive as undefined"],
      [[undefined, /a/], "$[1]: an instance of RegExp"],
    ] as const
  ) await assertRejects(() => shelf.echo(value), TypeError, why);
  // Events must reach nodes of all releases.
  assertThrows(() => node.emit("row", [undefined]), TypeError, "use null");
});

Deno.test("a command can show a job with undefined and errors in its result", () => {
  const job: object = { result: [undefined, { reason: new Error("down") }] };
  assertEquals(forCommand(job), { result: [null, { reason: "Error: down" }] });
});

Deno.test("the error of an object keeps its class name, its plain fields, and its meaning for retries", async () => {
  await using node = nodeOf();
  const shelf = node.use("shelves", objects(Shelf)).get("a");
  class Front extends KeyedObject {
    fail(name: keyof typeof ERRORS): Promise<void> {
      return shelf.fail(name);
    }
  }
  const front = node.use("fronts", objects(Front)).get("a");
  await node.start();
  for (const object of [shelf, front]) {
    const errorOf = (name: keyof typeof ERRORS): Promise<unknown> =>
      assertRejects(() => object.fail(name));
    const { name, status, config } = propertiesOf(await errorOf("http"));
    assertEquals([name, status, config], ["HttpError", 429, undefined]);
    assertInstanceOf(await errorOf("declined"), PermanentError);
    assertEquals(verdictOf(await errorOf("later")).retryIn, 7_000);
  }
});

Deno.test("the gateway sends neither the fields of errors, nor another form of bytes", async () => {
  await using node = nodeOf();
  const shelves = node.use("shelves", objects(Shelf));
  await node.start();
  const handler = gateway({
    authorize: () => "ada",
    onError() {},
    objects: {
      shelves: {
        objects: shelves,
        call: () => true,
        methods: {
          file: (shelf) => shelf.file(),
          fail: {
            args: [z.string()],
            run: (shelf, _, name: keyof typeof ERRORS) => shelf.fail(name),
          },
        },
      },
    },
  });
  const post = (method: string, ...args: unknown[]): Promise<Response> =>
    handler(
      new Request(`http://app.test/objects/shelves/a/${method}`, {
        method: "POST",
        headers: { "content-type": "application/json" },
        body: JSON.stringify(args),
      }),
    );
  for (const name of Object.keys(ERRORS)) {
    const message = "The request failed: the server's log has the cause";
    assertEquals(await (await post("fail", name)).json(), {
      error: { status: 500, code: "internal", message },
    });
  }
  assertEquals(await (await post("file")).json(), { result: { 0: 1 } });
  const api = client<typeof handler>("http://app.test", {
    fetch: (url, init) => handler(new Request(url, init)),
  });
  assertEquals(await api.shelves("a").file(), Uint8Array.of(1));
});
