/**
 * Answers that are written word by word, as by an AI. A client that has lost its connection continues
 * at any server, without Redis.
 *
 * ```sh
 * deno run --allow-net=127.0.0.1 --allow-env=DEBUG examples/integrations/resumable_stream.ts            # prints its cluster port and its host port
 * deno run --allow-net=127.0.0.1 --allow-env=DEBUG examples/integrations/resumable_stream.ts 7946 8000  # joins at cluster port 7946, serves on host port 8000
 * curl -N http://127.0.0.1:8000/answer-1            # begins the answer, or continues it
 * curl -N http://127.0.0.1:8000/answer-1?after=100  # without the first 100 characters
 * ```
 *
 * In a project of your own, it needs `npm install @hono/node-server hono resumable-stream`.
 *
 * @module
 */
import { createNode, type Node } from "@devts/devts";
import { devtsPubSub } from "@devts/devts/adapters/resumable-stream";
import { createResumableStreamContext } from "resumable-stream/generic";
import {
  type Arguments,
  NODE_OPTIONS,
  nodeArguments,
  portOf,
  type Usage,
} from "../lib/arguments.ts";
import { interrupted, run } from "../lib/program.ts";
import { serve } from "../events/web.ts";

/** Writes an answer of 200 words in 10 s. Put your model here. */
async function* answer(by: string): AsyncGenerator<string> {
  for (let word = 1; word <= 200; word++) {
    yield `${by}:${word} `;
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
}

/** Creates the handler of a web server. Call it before the node joins the cluster. */
export function answers(node: Node): (request: Request) => Promise<Response> {
  const streams = createResumableStreamContext({
    waitUntil: null,
    ...devtsPubSub(node), // with Redis, this line was: publisher, subscriber
  });
  return async (request) => {
    const { pathname, searchParams } = new URL(request.url);
    const stream = await streams.resumableStream(
      pathname,
      () => ReadableStream.from(answer(node.id)),
      Number(searchParams.get("after")),
    );
    // A real server would store the whole answer, and send it from there.
    if (!stream) return new Response("This answer is complete\n");
    return new Response(stream.pipeThrough(new TextEncoderStream()));
  };
}

const USAGE: Usage = {
  synopsis: "integrations/resumable_stream.ts [cluster port] [host port]",
  permissions: "--allow-net=127.0.0.1 --allow-env=DEBUG",
  about: "Serves answers that clients can continue at any server.",
  positional: 2,
  options: NODE_OPTIONS,
};

async function main(args: Arguments): Promise<void> {
  const { options, listen, entries } = await nodeArguments(args);
  const port = portOf(args.positional[1] ?? "0", "The host port");
  const stop = interrupted();
  const node = createNode(options);
  const handle = answers(node);
  await node.listen(listen);
  await node.join(...entries);
  const server = await serve(handle, port);
  await stop;
  server.close();
  await node.close(); // leaves the cluster
}

if (import.meta.main) await run(USAGE, main);
