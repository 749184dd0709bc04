/**
 * Custom plugins for the chat. One redials an entry node that does not answer yet. The
 * other one detects corrupted messages by checksums.
 *
 * ```sh
 * deno run --allow-net=127.0.0.1 examples/layers/own_plugin.ts 7946 --name ada  # redials until the next one has started
 * deno run --allow-net=127.0.0.1 examples/layers/own_plugin.ts --port 7946      # all nodes need both plugins
 * ```
 *
 * @module
 */
import type { LinkPlugin, Plugin } from "@devts/devts/plugins";
import {
  type Connection,
  ConnectionError,
  wrapConnection,
  wrapTransport,
} from "@devts/devts/transport";
import type { Arguments, Usage } from "../lib/arguments.ts";
import { run } from "../lib/program.ts";
import { CHAT_USAGE, runChat } from "../events/chat.ts";

/** Length of a checksum, in bytes. */
const SUM = 4;

/**
 * Redials a peer that does not answer. This plugin wraps a transport, so it handles all
 * dials and connections before the peers are authenticated.
 *
 * @param times Maximum number of dials.
 */
export function persistent(times: number): Plugin {
  return (transport) =>
    wrapTransport(transport, {
      async connect(address, options) {
        for (let left = times;; left--) {
          try {
            return await transport.connect(address, options);
          } catch (error) {
            const isFinal = !(error instanceof ConnectionError);
            if (isFinal || left <= 1 || options?.signal?.aborted) throw error;
          }
        }
      },
    });
}

/**
 * Adds a checksum to each message. This plugin wraps a connection to an authenticated peer.
 * An error that it throws ends only this link.
 */
export function checksummed(): LinkPlugin {
  return (connection, { id }) =>
    wrapConnection(connection, {
      send: (message) => connection.send(withSum(message)),
      receive: async (options) => {
        const message = await connection.receive(options);
        return message && await checked(connection, id, message);
      },
    });
}

async function checked(
  connection: Connection,
  id: string,
  message: Uint8Array,
): Promise<Uint8Array> {
  const content = message.subarray(0, -SUM);
  const sum = message.subarray(-SUM);
  if (message.length >= SUM && readSum(sum) === sumOf(content)) return content;
  const error = new ConnectionError(
    `A message of "${id}" has a wrong checksum`,
  );
  await connection.close(error);
  throw error;
}

function withSum(message: Uint8Array): Uint8Array {
  const whole = new Uint8Array(message.length + SUM);
  whole.set(message);
  new DataView(whole.buffer).setUint32(message.length, sumOf(message));
  return whole;
}

function readSum({ buffer, byteOffset }: Uint8Array): number {
  return new DataView(buffer, byteOffset).getUint32(0);
}

/** Returns the FNV-1a hash. It detects accidental changes, not forged messages. */
function sumOf(bytes: Uint8Array): number {
  let hash = 0x811c9dc5;
  for (const byte of bytes) hash = Math.imul(hash ^ byte, 0x01000193);
  return hash >>> 0;
}

async function main(args: Arguments): Promise<void> {
  await runChat(args, {
    plugins: [persistent(3)],
    linkPlugins: [checksummed()],
  });
}

const USAGE: Usage = {
  ...CHAT_USAGE,
  synopsis: "layers/own_plugin.ts [cluster port]",
};

if (import.meta.main) await run(USAGE, main);
