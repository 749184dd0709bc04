/**
 * Sends a file to another node over a stream. It needs little memory, and sends as fast as
 * the receiver writes. An interrupted transfer continues where it stopped.
 *
 * ```sh
 * deno run --allow-net=127.0.0.1 --allow-read=downloads --allow-write=downloads examples/events/transfer.ts --to downloads         # prints its cluster port
 * deno run --allow-net=127.0.0.1 --allow-read=movie.mkv examples/events/transfer.ts 7946 --file movie.mkv  # joins there, and sends
 * ```
 *
 * @module
 */
import { createReadStream } from "node:fs";
import { type FileHandle, open, rename, stat } from "node:fs/promises";
import { createNode, type Node, type StreamTypes } from "@devts/devts";
import {
  NODE_OPTIONS,
  nodeArguments,
  type Usage,
  UsageError,
} from "../lib/arguments.ts";
import { interrupted, run } from "../lib/program.ts";

/** The first message of the sender. */
export interface Offer {
  /** Name of the file, without a path. */
  readonly name: string;
  /** Length of the file, in bytes. */
  readonly size: number;
}

/** The messages of the receiver: one before the bytes, and one after them. */
export interface Progress {
  /** Number of bytes that the receiver has. */
  readonly have: number;
}

/** The streams of these nodes. */
export interface TransferEvents {
  /** An offer, followed by the bytes that the receiver lacks. */
  upload: StreamTypes<Offer | Uint8Array, Progress>;
}

/** The metadata of a node that receives files. */
const TAKES_FILES = "takes files";
const CHUNK = 262_144;

/**
 * Receives files into a directory. An incomplete file has another name, so that the next
 * attempt can continue it.
 */
export function takeFiles(
  node: Node<TransferEvents>,
  directory: string,
  print: (line: string) => void,
): void {
  const busy = new Set<string>();
  node.onStream("upload", async (stream, { from }) => {
    const offer = await stream.receive();
    // Types are not checked at run time, and the peer may send anything.
    if (!isOffer(offer)) throw new TypeError("Cannot take a file: no offer");
    const { name, size } = offer;
    const part = `${directory}/.${name}.${size}.part`;
    if (busy.has(part)) {
      throw new Error(`Cannot take "${name}": another node is sending it`);
    }
    busy.add(part);
    let file: FileHandle | undefined;
    try {
      // Appends to the part that already exists.
      file = await open(part, "a");
      let have = (await file.stat()).size;
      await stream.send({ have });
      for await (const bytes of stream) {
        if (!(bytes instanceof Uint8Array) || have + bytes.length > size) {
          throw new TypeError(
            `Cannot take "${name}": it is longer than offered, or not made of bytes`,
          );
        }
        await file.appendFile(bytes);
        have += bytes.length;
        stream.release(bytes); // later messages may reuse this memory
      }
      if (have < size) {
        throw new Error(`Cannot take "${name}": it is incomplete`);
      }
      await rename(part, `${directory}/${name}`);
      await stream.send({ have });
      print(`took ${name} from ${from}: ${size} bytes`);
    } finally {
      await file?.close();
      busy.delete(part);
    }
    await stream.close();
  });
}

/**
 * Sends a file to a node. Resolves to the number of sent bytes, once the receiver has the
 * whole file.
 */
export async function sendFile(
  node: Node<TransferEvents>,
  to: string,
  path: string,
  print: (line: string) => void,
): Promise<number> {
  const { size } = await stat(path);
  const stream = await node.openStream(to, "upload");
  try {
    const name = path.replace(/^.*[\\/]/, "");
    await stream.send({ name, size });
    const begin = (await stream.receive())?.have ?? 0;
    if (!(Number.isInteger(begin) && begin >= 0 && begin <= size)) {
      throw new RangeError(`"${to}" has ${begin} of ${size} bytes of ${name}`);
    }
    if (begin > 0) print(`continues at ${percent(begin, size)}`);
    let printedAt = performance.now();
    let sent = begin;
    const options = { start: begin, highWaterMark: CHUNK };
    for await (const chunk of createReadStream(path, options)) {
      await stream.send(chunk);
      sent += chunk.length;
      if (performance.now() - printedAt < 1_000) continue;
      printedAt = performance.now();
      print(percent(sent, size));
    }
    await stream.close();
    const end = await stream.receive();
    if (end?.have !== size) {
      throw new Error(`"${to}" does not have all of ${name}`);
    }
    await stream.closed;
    return sent - begin;
  } finally {
    await stream[Symbol.asyncDispose](); // aborts it if it is not complete
  }
}

function isOffer(message: unknown): message is Offer {
  return typeof message === "object" && message !== null &&
    "name" in message && typeof message.name === "string" &&
    /^[^\\/\p{Cc}]{1,100}$/u.test(message.name) &&
    !message.name.startsWith(".") &&
    "size" in message && Number.isSafeInteger(message.size);
}

function percent(part: number, whole: number): string {
  return `${Math.floor(100 * part / Math.max(1, whole))} %`;
}

/** Resolves to a node that receives files, once there is one. */
async function findReceiver(node: Node<TransferEvents>): Promise<string> {
  const { promise, resolve } = Promise.withResolvers<string>();
  node.onSystem("join", ({ id, meta }) => {
    if (meta === TAKES_FILES) resolve(id);
  });
  for (const { id, meta } of node.members.values()) {
    if (meta === TAKES_FILES) return id;
  }
  return await promise;
}

const USAGE: Usage = {
  synopsis: "events/transfer.ts [cluster port]",
  permissions: "--allow-net=127.0.0.1 --allow-read --allow-write",
  about:
    "With --to, receives files from other nodes. With --file, sends a file to such a node.\n" +
    "An interrupted transfer continues where it stopped.",
  positional: 1,
  options: {
    ...NODE_OPTIONS,
    to: { value: "DIRECTORY", help: "receive files into this directory" },
    file: { value: "FILE", help: "send this file" },
  },
};

if (import.meta.main) {
  await run(USAGE, async (args) => {
    const { options, listen, entries } = await nodeArguments(args);
    const [directory, path] = [args.values.get("to"), args.values.get("file")];
    if ((directory === undefined) === (path === undefined)) {
      throw new UsageError("either --to or --file is needed");
    }
    const stop = interrupted();
    const node = createNode<TransferEvents>({
      ...options,
      meta: directory === undefined ? undefined : TAKES_FILES,
    });
    if (directory !== undefined) takeFiles(node, directory, console.log);
    await node.listen(listen);
    await node.join(...entries);
    if (path === undefined) await stop;
    else {
      const to = await findReceiver(node);
      const bytes = await sendFile(node, to, path, console.log);
      console.log(`sent ${path} to ${to}: ${bytes} bytes`);
    }
    await node.close(); // leaves the cluster
  });
}
