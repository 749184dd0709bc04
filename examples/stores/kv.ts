/**
 * A replicated key/value server. Every node stores all entries and answers reads itself. A
 * write is acknowledged once the requested number of nodes have it. `docs/reference/state.md`
 * explains what happens during a partition.
 *
 * ```sh
 * deno run --allow-net=127.0.0.1 --allow-read=. --allow-write=. examples/stores/kv.ts --replicas 3 --port 7946 --data one
 * deno run --allow-net=127.0.0.1 --allow-read=. --allow-write=. examples/stores/kv.ts 7946 --replicas 3 --data two
 * curl -X PUT --data blue "http://127.0.0.1:8000/kv/colour?level=quorum"  # the host port it printed
 * ```
 *
 * | request | response |
 * | --- | --- |
 * | `GET /kv/KEY` | the value, with its version as `ETag`; 404 if there is none |
 * | `PUT /kv/KEY?level=…`, `DELETE` | 204 once the write is acknowledged; 503 with the `reason` if it is not |
 * | `GET /kv?prefix=…` | the matching keys and their values, as JSON |
 * | `GET /watch` | server-sent events: `{"key":…,"value":…}`, with the value `null` for a deletion |
 *
 * In a project of your own, it needs `npm install @hono/node-server hono`.
 *
 * @module
 */
import { createNode } from "@devts/devts";
import {
  type Durability,
  map,
  type ReplicatedMap,
  WriteError,
  type WriteOptions,
} from "@devts/devts/state";
import { type Context, Hono } from "hono";
import { bodyLimit } from "hono/body-limit";
import {
  type Arguments,
  NODE_OPTIONS,
  nodeArguments,
  portOf,
  type Usage,
  UsageError,
} from "../lib/arguments.ts";
import { dataOption, storageIn } from "../lib/data.ts";
import { interrupted, run } from "../lib/program.ts";
import { serve } from "../events/web.ts";

/** Maximum length of a value, in bytes. */
const MAX_VALUE = 512 * 1024;
/** Maximum number of watchers, and of changes that may wait for each of them. */
const MAX_WATCHERS = 1_000;
const MAX_WAITING = 1_000;
const LEVELS: readonly Durability[] = ["memory", "fsync", "quorum", "all"];

/**
 * Creates the HTTP interface of a replicated map of texts. Watchers are served until
 * `signal` aborts.
 */
export function kvApp(kv: ReplicatedMap<string>, signal: AbortSignal): Hono {
  const watchers = new Watchers(kv, signal);
  const app = new Hono();
  const limit = bodyLimit({
    maxSize: MAX_VALUE,
    onError: (context) =>
      context.json({ error: `A value has at most ${MAX_VALUE} bytes` }, 413),
  });

  app.get("/kv", (context) => {
    const prefix = context.req.query("prefix") ?? "";
    const found = [...kv.entries()].filter(([key]) => key.startsWith(prefix));
    return context.json(Object.fromEntries(found));
  });
  app.get("/kv/:key", (context) => {
    const key = context.req.param("key");
    const value = kv.get(key);
    if (value === undefined) {
      return context.json({ error: `There is no "${key}"` }, 404);
    }
    context.header("etag", `"${kv.version(key)}"`);
    return context.text(value);
  });
  app.put("/kv/:key", limit, async (context) => {
    const value = textOf(await context.req.arrayBuffer());
    if (value === null) {
      return context.json({ error: "A value is text in UTF-8" }, 400);
    }
    return await written(
      context,
      (key, options) => kv.set(key, value, options),
    );
  });
  app.delete(
    "/kv/:key",
    (context) => written(context, (key, options) => kv.delete(key, options)),
  );
  app.get("/watch", () => watchers.watch());
  return app;
}

/** Decodes UTF-8; returns `null` if the bytes are not valid text. */
function textOf(bytes: ArrayBuffer): string | null {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true })
      .decode(bytes);
  } catch {
    return null;
  }
}

/** Runs a write, and responds once it has reached the durability level in the query. */
async function written(
  context: Context,
  write: (key: string, options: WriteOptions) => Promise<void>,
): Promise<Response> {
  const asked = context.req.query("level") ?? "quorum";
  const level = LEVELS.find((one) => one === asked);
  if (level === undefined) {
    const error = `There is no level "${asked}": there are ${
      LEVELS.join(", ")
    }`;
    return context.json({ error }, 400);
  }
  try {
    await write(context.req.param("key") ?? "", { durability: level });
    return context.body(null, 204);
  } catch (error) {
    if (error instanceof WriteError) {
      // With the reasons "replicas" and "storage" the write may have taken effect.
      // Repeating it is safe.
      return context.json({ error: error.message, reason: error.reason }, 503);
    }
    if (error instanceof RangeError || error instanceof TypeError) {
      return context.json({ error: error.message }, 400);
    }
    throw error;
  }
}

/** The clients that watch changes, by server-sent events. */
class Watchers {
  readonly #kv: ReplicatedMap<string>;
  readonly #signal: AbortSignal;
  readonly #encoder = new TextEncoder();
  #count = 0;

  constructor(kv: ReplicatedMap<string>, signal: AbortSignal) {
    this.#kv = kv;
    this.#signal = signal;
  }

  watch(): Response {
    if (this.#count >= MAX_WATCHERS) {
      return Response.json({
        error: `There are ${MAX_WATCHERS} watchers already`,
      }, {
        status: 503,
      });
    }
    const signal = this.#signal;
    let end = (): void => {};
    const body = new ReadableStream<Uint8Array>(
      {
        start: (controller) => {
          const send = (text: string): void => {
            controller.enqueue(this.#encoder.encode(`${text}\n\n`));
          };
          const close = (): void => {
            end();
            controller.close();
          };
          const watch = this.#kv.watch(({ key, value = null }) => {
            // Disconnects a slow client, which can list the entries again.
            if ((controller.desiredSize ?? 0) <= 0) close();
            else send(`data: ${JSON.stringify({ key, value })}`);
          });
          signal.addEventListener("abort", close);
          this.#count++;
          end = () => {
            this.#count--;
            signal.removeEventListener("abort", close);
            watch[Symbol.dispose]();
          };
          send(": watching");
        },
        cancel: () => end(),
      },
      { highWaterMark: MAX_WAITING },
    );
    return new Response(body, {
      headers: {
        "content-type": "text/event-stream",
        "cache-control": "no-store",
      },
    });
  }
}

const USAGE: Usage = {
  synopsis: "stores/kv.ts [cluster port,...] [host port]",
  permissions: "--allow-net=127.0.0.1 --allow-read=. --allow-write=.",
  about:
    "A replicated key/value server: GET, PUT and DELETE /kv/KEY, GET /kv, GET /watch.\n" +
    "It joins the cluster at a cluster port, or starts one, and serves on the host port\n" +
    "(any free one if left out). Writes take ?level=memory, fsync, quorum or all.",
  positional: 2,
  options: {
    ...NODE_OPTIONS,
    ...dataOption,
    replicas: {
      value: "N",
      help: "number of nodes that should store all entries; 1 if left out",
    },
  },
};

async function main(args: Arguments): Promise<void> {
  const { options, listen, entries } = await nodeArguments(args);
  const hostPort = portOf(args.positional[1] ?? "0", "The host port");
  const replicas = countOf(args.values.get("replicas") ?? "1");
  const storage = await storageIn(args, "kv.db");
  const stop = interrupted();

  const node = createNode(options);
  const kv = node.use(
    "kv",
    map<string>({ replicas, ...storage !== null && { storage } }),
  );
  await kv.ready; // the stored entries have been read
  await node.listen(listen);
  await node.join(...entries);
  await kv.sync(); // and those of the other nodes

  // Serves only after the store is complete.
  const closing = new AbortController();
  const server = await serve(kvApp(kv, closing.signal).fetch, hostPort);
  await stop;
  closing.abort();
  server.close();
  await node.close(); // leaves the cluster
}

function countOf(text: string): number {
  const count = Number(text);
  if (Number.isInteger(count) && count >= 1) return count;
  throw new UsageError(`--replicas is a positive integer, not "${text}"`);
}

if (import.meta.main) await run(USAGE, main);
