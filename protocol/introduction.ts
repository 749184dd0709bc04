/** Introductions of nodes in the handshake: limits, encoding and decoding. */
import type { Fields } from "./fields.ts";
import { isPrintable } from "./text.ts";
import type { Introduction } from "./types.ts";

const NAME_LENGTH = 64;
const ADDRESSES = 8;
const META_SIZE = 512;
const MIN_MESSAGE = 4096;
const MAX_MESSAGE = 1024 ** 3;
const ID = /^[\x21-\x7e]{1,64}$/;
/** Addresses are ASCII, so that 8 of them always fit into a message of the handshake. */
const ADDRESS = /^[\x21-\x7e]{1,256}$/;

/** Encoded fields of an introduction. */
export interface IntroductionFields {
  cluster: string;
  id: string;
  inc: number;
  format: string;
  addresses: readonly string[];
  meta: Uint8Array;
  max: number;
  contract?: string;
  /** Formats of the router and of the membership, or empty texts. */
  routing?: readonly string[];
  release?: string;
  starting?: true;
  seen?: string;
}

/** Returns true if a text is a valid node id. */
export function isId(text: string): boolean {
  return ID.test(text);
}

/**
 * Describes the first value that is out of range, as "its … must be …", or returns
 * `null`.
 */
function introductionFault(of: Introduction): string | null {
  if (!isName(of.cluster)) {
    return "its cluster must be 1 to 64 printable characters";
  }
  if (!isId(of.id)) return "its id must be 1 to 64 printable ASCII characters";
  if (!isInteger(of.incarnation, 0, Number.MAX_SAFE_INTEGER)) {
    return "its incarnation must be an integer from 0 to 2⁵³ − 1";
  }
  if (!isName(of.format)) {
    return "its format must be 1 to 64 printable characters";
  }
  if (of.addresses.length > ADDRESSES) {
    return "its addresses must be at most 8";
  }
  if (!of.addresses.every((address) => ADDRESS.test(address))) {
    return "its addresses must be 1 to 256 printable ASCII characters each";
  }
  if (of.meta.length > META_SIZE) {
    return "its metadata must be at most 512 bytes";
  }
  if (!isInteger(of.maxMessage, MIN_MESSAGE, MAX_MESSAGE)) {
    return "its longest message must be between 4096 bytes and 1 GiB";
  }
  if (of.contract !== undefined && !isId(of.contract)) {
    return "its contract must be 1 to 64 printable ASCII characters";
  }
  if (of.release !== undefined && !isId(of.release)) {
    return "its release must be 1 to 64 printable ASCII characters";
  }
  for (const name of [of.router, of.membership]) {
    if (name === undefined || isName(name)) continue;
    return "its router and its membership must be 1 to 64 printable characters each";
  }
  return null;
}

/** Returns the introduction of this node if all values are in range, or else throws. */
export function checked(self: Introduction): Introduction {
  const fault = introductionFault(self);
  if (fault === null) return self;
  throw new RangeError(`Cannot introduce this node: ${fault}`);
}

/** Returns the fields that encode an introduction. */
export function introductionFields(of: Introduction): IntroductionFields {
  return {
    cluster: of.cluster,
    id: of.id,
    inc: of.incarnation,
    format: of.format,
    addresses: of.addresses,
    meta: of.meta,
    max: of.maxMessage,
    ...(of.contract !== undefined && { contract: of.contract }),
    ...((of.router ?? of.membership) !== undefined &&
      { routing: [of.router ?? "", of.membership ?? ""] }),
    ...(of.release !== undefined && { release: of.release }),
    ...(of.isStarting && { starting: true }),
    ...(of.seenAt !== undefined && { seen: of.seenAt }),
  };
}

/** Decodes an introduction from the fields of a message. */
export function readIntroduction(fields: Fields): Introduction {
  const [router = "", membership = ""] = fields.has("routing")
    ? fields.texts("routing")
    : [];
  const introduction: Introduction = {
    cluster: fields.text("cluster"),
    id: fields.text("id"),
    incarnation: fields.integer("inc"),
    format: fields.text("format"),
    addresses: fields.texts("addresses"),
    meta: fields.bytes("meta"),
    maxMessage: fields.integer("max"),
    ...(fields.has("contract") && { contract: fields.text("contract") }),
    ...(router !== "" && { router }),
    ...(membership !== "" && { membership }),
    ...(fields.has("release") && { release: fields.text("release") }),
    ...(fields.has("starting") && { isStarting: true }),
    ...(fields.has("seen") && { seenAt: fields.text("seen") }),
  };
  const fault = introductionFault(introduction);
  if (fault !== null) throw fields.error(fault);
  return introduction;
}

/** Returns true if a text is a valid cluster name. */
export function isName(text: string): boolean {
  return text.length > 0 && text.length <= NAME_LENGTH && isPrintable(text);
}

function isInteger(value: number, min: number, max: number): boolean {
  return Number.isSafeInteger(value) && value >= min && value <= max;
}
