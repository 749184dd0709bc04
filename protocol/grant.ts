/** Grants: an authority signs them for a key, which may then join a cluster. */
import {
  concat,
  isSafeKey,
  isSignature,
  SIGNATURE_SIZE,
  signFor,
  utf8,
} from "./crypto.ts";
import { encodeFields, Fields } from "./fields.ts";
import { isName } from "./introduction.ts";
import type { Rights } from "./types.ts";

/** Maximum length of a grant in bytes. */
const GRANT_LIMIT = 2048;
const RIGHTS = 64;
const RIGHT_LENGTH = 256;
const GRANT_PURPOSE = "devts/1 grant\0";

/** The content of a grant, which an authority signs for a key. */
export interface Grant {
  /** Name of the cluster for which it is valid. */
  readonly cluster: string;
  /** Public key, 32 bytes. */
  readonly key: Uint8Array;
  /** Start of the validity, in ms since 1970. */
  readonly from: number;
  /** End of the validity, in ms since 1970. */
  readonly until: number;
  /**
   * Rights of the owner of the key.
   *
   * @default {everything: it is a member}
   */
  readonly rights?: Rights;
}

/**
 * Signs a grant.
 *
 * @throws {RangeError} If a value is out of range.
 */
export async function signGrant(
  authority: CryptoKeyPair,
  of: Grant,
): Promise<Uint8Array> {
  const fault = grantFault(of);
  if (fault !== null) throw new RangeError(`Cannot grant: ${fault}`);
  const { cluster, key, from, until, rights } = of;
  const content = concat(encodeFields({
    cluster,
    key,
    from,
    until,
    ...(rights && { emit: rights.emit, handle: rights.handle }),
  }));
  const granted = concat(
    content,
    await signFor(authority, GRANT_PURPOSE, content),
  );
  if (granted.length <= GRANT_LIMIT) return granted;
  throw new RangeError(
    `Cannot grant: with its rights it takes ${granted.length} bytes, over the limit of ${GRANT_LIMIT}`,
  );
}

/**
 * Decodes a grant without checking its signature.
 *
 * @throws {ProtocolError} If it is malformed.
 */
export function readGrant(bytes: Uint8Array): Grant {
  const fields = new Fields("grant", contentOf(bytes));
  const rights = fields.has("emit")
    ? { emit: fields.texts("emit"), handle: fields.texts("handle") }
    : undefined;
  const of: Grant = {
    cluster: fields.text("cluster"),
    key: fields.bytes("key"),
    from: fields.integer("from"),
    until: fields.integer("until"),
    ...(rights && { rights }),
  };
  const fault = grantFault(of);
  if (fault !== null) throw fields.error(fault);
  return of;
}

/** Returns true if the owner of the key has signed the grant. */
export function isGrantBy(
  authority: Uint8Array,
  grant: Uint8Array,
): Promise<boolean> {
  const signed = concat(utf8(GRANT_PURPOSE), contentOf(grant));
  const signature = grant.subarray(grant.length - SIGNATURE_SIZE);
  return isSignature(authority, signature, signed);
}

/** Describes an invalid list of rights, or returns `null`. */
export function rightsFault({ emit, handle }: Rights): string | null {
  for (const names of [emit, handle]) {
    if (names.length > RIGHTS) {
      return `it must have at most ${RIGHTS} names of each kind`;
    }
    if (names.some((name) => name === "" || name.length > RIGHT_LENGTH)) {
      return `names must be 1 to ${RIGHT_LENGTH} characters`;
    }
  }
  return null;
}

function grantFault(
  { cluster, key, from, until, rights }: Grant,
): string | null {
  if (!isName(cluster)) {
    return "its cluster must be 1 to 64 printable characters";
  }
  if (!isSafeKey(key)) return "its key is not a valid Ed25519 public key";
  if (!(from < until)) return "it must end after it begins";
  return rights === undefined ? null : rightsFault(rights);
}

function contentOf(grant: Uint8Array): Uint8Array {
  return grant.subarray(0, Math.max(0, grant.length - SIGNATURE_SIZE));
}
