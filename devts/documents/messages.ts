/**
 * The protocol of `y-websocket`. A message starts with its type:
 *
 * - 0, sync: step 1 has a state vector, step 2 answers with the missing updates, then updates follow
 * - 1, awareness: the presence of clients, such as names and cursors
 * - 3: a query for the presence of all clients
 */
import {
  createDecoder,
  type Decoder,
  hasContent,
  readVarString,
  readVarUint,
  readVarUint8Array,
} from "lib0/decoding";
import { encode, writeVarUint, writeVarUint8Array } from "lib0/encoding";
import {
  messageYjsSyncStep1,
  messageYjsSyncStep2,
  messageYjsUpdate,
} from "y-protocols/sync";

const SYNC = 0;
const AWARENESS = 1;
const QUERY_AWARENESS = 3;
const SYNC_TYPES = {
  step1: messageYjsSyncStep1,
  step2: messageYjsSyncStep2,
  update: messageYjsUpdate,
} as const;
/** Highest message type of Hocuspocus. */
const LAST_HOCUSPOCUS_TYPE = 10;

/** A message in either direction. */
export type Message =
  | {
    readonly type: keyof typeof SYNC_TYPES | "presence";
    readonly content: Uint8Array;
  }
  | { readonly type: "query" };

/** Encodes a message. */
export function encodeMessage(message: Message): Uint8Array<ArrayBuffer> {
  return encode((encoder) => {
    if (message.type === "query") return writeVarUint(encoder, QUERY_AWARENESS);
    if (message.type === "presence") writeVarUint(encoder, AWARENESS);
    else {
      writeVarUint(encoder, SYNC);
      writeVarUint(encoder, SYNC_TYPES[message.type]);
    }
    writeVarUint8Array(encoder, message.content);
  });
}

/** Decodes a message. Applications may send types of their own on the same socket: those are `unknown`. */
export function decodeMessage(
  bytes: Uint8Array,
): Message | "unknown" | "malformed" {
  try {
    const decoder = createDecoder(bytes);
    const message = readMessage(decoder);
    return message !== "unknown" && hasContent(decoder) ? "malformed" : message;
  } catch {
    return "malformed";
  }
}

function readMessage(decoder: Decoder): Message | "unknown" {
  const kind = readVarUint(decoder);
  if (kind === QUERY_AWARENESS) return { type: "query" };
  if (kind === AWARENESS) {
    return { type: "presence", content: readVarUint8Array(decoder) };
  }
  if (kind !== SYNC) return "unknown";
  const code = readVarUint(decoder);
  const type = (["step1", "step2", "update"] as const)
    .find((type) => SYNC_TYPES[type] === code);
  if (!type) throw new RangeError("unknown sync message");
  return { type, content: readVarUint8Array(decoder) };
}

/** Returns `true` for a message of `@hocuspocus/provider`, which starts with the name of the document. */
export function isHocuspocus(bytes: Uint8Array): boolean {
  try {
    const decoder = createDecoder(bytes);
    return /^\P{Cc}+(?:\0.+)?$/u.test(readVarString(decoder)) &&
      readVarUint(decoder) <= LAST_HOCUSPOCUS_TYPE;
  } catch {
    return false;
  }
}
