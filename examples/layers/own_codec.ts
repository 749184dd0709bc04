/**
 * Custom codecs: CBOR (RFC 8949), by the library cborg, for all data of a node, and for a
 * single event of a contract. All nodes of a cluster need the same codecs.
 *
 * ```sh
 * deno run --allow-net=127.0.0.1 examples/layers/own_codec.ts --name ada       # prints its cluster port
 * deno run --allow-net=127.0.0.1 examples/layers/own_codec.ts 7946 --name bob  # joins there; both use CBOR
 * ```
 *
 * In a project of your own, it needs `npm install cborg`.
 *
 * @module
 */
import { contract } from "@devts/devts";
import type { Codec } from "@devts/devts/protocol";
import { checkData } from "@devts/devts/protocol/data";
import { decode, encode } from "cborg";
import type { Arguments, Usage } from "../lib/arguments.ts";
import { run } from "../lib/program.ts";
import { CHAT_USAGE, runChat } from "../events/chat.ts";

/** Creates the codec: a name, a function that encodes a value, and one that decodes it. */
export function cbor(): Codec {
  return {
    // The name of the format. Nodes with different formats reject each other.
    name: "cbor",
    encode(value) {
      // Rejects values that CBOR would change silently, such as a `Date`, with their path.
      checkData(value, judge);
      return encode(value);
    },
    decode(bytes) {
      try {
        const value: unknown = decode(bytes, { rejectDuplicateMapKeys: true });
        checkData(value, judge);
        return value;
      } catch (cause) {
        // Malformed bytes must cause a SyntaxError.
        throw new SyntaxError("Cannot decode CBOR: it is malformed", { cause });
      }
    },
  };
}

/** Returns why the format cannot encode a scalar; `null` if it can. */
function judge(value: unknown): string | null {
  if (typeof value === "bigint") {
    return "a small bigint would arrive as a number";
  }
  if (typeof value === "string" && !value.isWellFormed()) {
    return "broken text has no UTF-8";
  }
  return null;
}

/** A contract in which one event has its own codec. The others use the codec of the node. */
export const camera = contract({
  picture: { codec: cbor(), maxBytes: 100_000 },
  moved: {},
});

async function main(args: Arguments): Promise<void> {
  await runChat(args, { codec: cbor() });
}

const USAGE: Usage = {
  ...CHAT_USAGE,
  synopsis: "layers/own_codec.ts [cluster port]",
};

if (import.meta.main) await run(USAGE, main);
