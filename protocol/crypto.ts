/** Cryptographic functions over Web Crypto, and encodings of bytes. */
/** Length of an Ed25519 public key, a secret and a nonce in bytes. */
export const KEY_SIZE = 32;
/** Length of an Ed25519 signature in bytes. */
export const SIGNATURE_SIZE = 64;
/** Length of a SHA-256 hash and of an HMAC with it, in bytes. */
export const HASH_SIZE = 32;

/** Bytes with a buffer of their own, as Web Crypto requires. */
export type Bytes = Uint8Array<ArrayBuffer>;

const encoder = new TextEncoder();
const NOTHING: Bytes = new Uint8Array(0);
/** Order of the field of Curve25519. */
const FIELD = 2n ** 255n - 19n;
const SIGN_BIT = 2n ** 255n;
/**
 * The y coordinate of each point with an order that divides 8. For such a key there are
 * signatures that match every message. The specification of Web Crypto rejects these
 * keys, but this implementation accepts them.
 */
const SMALL_ORDER: ReadonlySet<bigint> = new Set([
  0n,
  1n,
  FIELD - 1n,
  0x05fc536d880238b13933c6d305acdfd5f098eff289f4c345b027b2c28f95e826n,
  0x7a03ac9277fdc74ec6cc392cfa53202a0f67100d760b3cba4fd84d3d706a17c7n,
]);

/** Encodes a text in UTF-8. */
export function utf8(text: string): Bytes {
  return encoder.encode(text);
}

/** Joins arrays of bytes. */
export function concat(...parts: readonly Uint8Array[]): Bytes {
  const whole = new Uint8Array(parts.reduce((n, part) => n + part.length, 0));
  let at = 0;
  for (const part of parts) {
    whole.set(part, at);
    at += part.length;
  }
  return whole;
}

/**
 * Puts the length (2 bytes) in front of the bytes, so that different lists never have the
 * same encoding.
 */
export function sized(bytes: Uint8Array): Bytes {
  return concat(Uint8Array.of(bytes.length >> 8, bytes.length & 0xff), bytes);
}

/** Encodes bytes in hexadecimal. */
export function hex(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join(
    "",
  );
}

/** Encodes bytes in base64url (RFC 4648 §5), without padding. */
export function toBase64(bytes: Uint8Array): string {
  return btoa(String.fromCharCode(...bytes))
    .replaceAll("+", "-").replaceAll("/", "_").replace(/=+$/, "");
}

/**
 * Decodes base64url.
 * @throws {DOMException} If the text is malformed.
 */
export function fromBase64(text: string): Bytes {
  const binary = atob(text.replaceAll("-", "+").replaceAll("_", "/"));
  return Uint8Array.from(binary, (char) => char.charCodeAt(0));
}

/** Returns the SHA-256 hash of the joined parts. */
export async function sha256(...parts: readonly Uint8Array[]): Promise<Bytes> {
  return new Uint8Array(
    await crypto.subtle.digest("SHA-256", concat(...parts)),
  );
}

/** Imports a key for key derivation (HKDF, RFC 5869). */
export function hkdfKey(secret: Uint8Array): Promise<CryptoKey> {
  return crypto.subtle.importKey("raw", concat(secret), "HKDF", false, [
    "deriveBits",
  ]);
}

/** Derives 32 bytes from a key. */
export async function derive(
  key: CryptoKey,
  info: string,
  salt: Uint8Array = NOTHING,
): Promise<Bytes> {
  const how = {
    name: "HKDF",
    hash: "SHA-256",
    salt: concat(salt),
    info: utf8(info),
  };
  return new Uint8Array(await crypto.subtle.deriveBits(how, key, 256));
}

/** Imports a key for message authentication (HMAC, RFC 2104). */
export function hmacKey(bytes: Bytes): Promise<CryptoKey> {
  const how = { name: "HMAC", hash: "SHA-256" };
  return crypto.subtle.importKey("raw", bytes, how, false, ["sign", "verify"]);
}

/** Returns the authentication code of a message. */
export async function hmac(
  key: CryptoKey,
  message: Uint8Array,
): Promise<Bytes> {
  return new Uint8Array(await crypto.subtle.sign("HMAC", key, concat(message)));
}

/** Returns true if the code authenticates the message, in constant time. */
export function isHmac(
  key: CryptoKey,
  code: Uint8Array,
  message: Uint8Array,
): Promise<boolean> {
  return crypto.subtle.verify("HMAC", key, concat(code), concat(message));
}

/**
 * Returns true if a public key is safe for verification: it is the only encoding of its
 * point (y below 2^255 - 19), and the point does not have a small order.
 */
export function isSafeKey(key: Uint8Array): boolean {
  if (key.length !== KEY_SIZE) return false;
  const y = BigInt(`0x${hex(key.slice().reverse())}`) % SIGN_BIT;
  return y < FIELD && !SMALL_ORDER.has(y);
}

/** Signs a message for one purpose (Ed25519, RFC 8032). */
export async function signFor(
  { privateKey }: CryptoKeyPair,
  purpose: string,
  message: Uint8Array,
): Promise<Bytes> {
  const signed = concat(utf8(purpose), message);
  return new Uint8Array(
    await crypto.subtle.sign("Ed25519", privateKey, signed),
  );
}

/** Returns true if the owner of the key has signed the message (Ed25519, RFC 8032). */
export async function isSignature(
  key: Uint8Array,
  signature: Uint8Array,
  message: Uint8Array,
): Promise<boolean> {
  if (!isSafeKey(key) || signature.length !== SIGNATURE_SIZE) return false;
  try {
    const verifier = await crypto.subtle.importKey(
      "raw",
      concat(key),
      "Ed25519",
      false,
      ["verify"],
    );
    return await crypto.subtle.verify(
      "Ed25519",
      verifier,
      concat(signature),
      concat(message),
    );
  } catch {
    return false; // the key is not a point of the curve
  }
}

/**
 * Returns the id of the node that owns a key: the first 16 bytes of its SHA-256, in
 * hexadecimal.
 */
export async function idOfKey(key: Uint8Array): Promise<string> {
  return hex((await sha256(key)).subarray(0, 16));
}
