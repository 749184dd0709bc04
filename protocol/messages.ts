/**
 * The four messages of the handshake: hello, welcome, proof and finish. Without claims,
 * their proofs are empty.
 */
import { encodeFields, Fields } from "./fields.ts";
import { HEADER_SIZE, writeHeader } from "./frames.ts";
import { introductionFields, isId, readIntroduction } from "./introduction.ts";
import { type Introduction, ProtocolError } from "./types.ts";

/** Maximum length of a handshake message in bytes, including its header. */
export const MESSAGE_LIMIT = 4096;
/** Length of a nonce in bytes. */
export const NONCE_SIZE = 32;
/** Length of an authentication code in bytes. */
export const MAC_SIZE = 32;
/** Length of the id of a secret in bytes. */
const KEY_ID_SIZE = 8;
/** Maximum number of secrets that an end may offer. */
const KEY_IDS = 8;
/** Length of a public key in bytes. */
const KEY_SIZE = 32;

/** Range of protocol versions, both ends included. */
export interface Versions {
  /** Lowest version. */
  readonly min: number;
  /** Highest version. */
  readonly max: number;
}

/**
 * Secrets that an end claims to know, and the key that it claims to own. Its next
 * messages prove them.
 */
export interface Claims {
  /** Ids of the secrets that it knows. An acceptor sends only the one that it chose. */
  readonly keyIds: readonly Uint8Array[];
  /** Its public key, or empty. */
  readonly key: Uint8Array;
  /** The grant of an authority for the key, or empty. */
  readonly grant: Uint8Array;
}

/**
 * Signature by the claimed key, and authentication code by the secret. Either can be
 * empty.
 */
export interface Proofs {
  readonly sig: Uint8Array;
  readonly mac: Uint8Array;
}

/** Content of the first message after its prefix. */
export interface Hello {
  /** Random bytes that make each handshake unique. */
  readonly nonce: Uint8Array;
  /** Id of the dialled node, or empty if it is not known. */
  readonly expect: string;
  /** Introduction of the dialer. */
  readonly introduction: Introduction;
}

/** Content of the second message. */
export interface Welcome {
  /** Version that the acceptor has chosen. */
  readonly version: number;
  /** Random bytes that make each handshake unique. */
  readonly nonce: Uint8Array;
  /** Introduction of the acceptor. */
  readonly introduction: Introduction;
}

// The prefix of a hello never changes, so that every version can read it.
const MAGIC = new TextEncoder().encode("DVTS");
const MIN_AT = HEADER_SIZE + MAGIC.length;
const MAX_AT = MIN_AT + 1;
const HELLO_AT = MAX_AT + 1;

// A welcome consists of the version, the length of the content, the content and its
// proofs. The proofs are last because they cover all bytes before them.
const VERSION_AT = HEADER_SIZE;
const LENGTH_AT = VERSION_AT + 1;
const WELCOME_AT = LENGTH_AT + 2;

/** Stands for an absent key, signature or authentication code. */
const NONE = new Uint8Array(0);

/** Claims of an end that has neither secret nor key. */
export const NO_CLAIMS: Claims = { keyIds: [], key: NONE, grant: NONE };
/** Proofs of an end that has neither secret nor key. */
export const NO_PROOFS: Proofs = { sig: NONE, mac: NONE };

/**
 * Encodes the first message, sent by the dialer. With claims to secrets, it ends in
 * {@linkcode MAC_SIZE} zero bytes, which the caller replaces by the authentication code
 * of all bytes before them.
 */
export function writeHello(
  hello: Hello,
  versions: Versions,
  claims = NO_CLAIMS,
): Uint8Array {
  const { key, keyIds, grant } = claims;
  const body = encodeFields({
    nonce: hello.nonce,
    key,
    expect: hello.expect,
    keys: keyIds,
    ...introductionFields(hello.introduction),
    ...(grant.length > 0 ? { grant } : {}),
    ...(keyIds.length > 0 ? { mac: new Uint8Array(MAC_SIZE) } : {}),
  });
  const frame = new Uint8Array(HELLO_AT + body.length);
  writeHeader("hello", frame);
  frame.set(MAGIC, HEADER_SIZE);
  frame[MIN_AT] = versions.min;
  frame[MAX_AT] = versions.max;
  frame.set(body, HELLO_AT);
  return frame;
}

/** Reads the versions of the dialer, which are in the prefix of a hello. */
export function readVersions(message: Uint8Array): Versions {
  if (!MAGIC.every((byte, i) => message[HEADER_SIZE + i] === byte)) {
    throw new ProtocolError(
      'Cannot read the hello: its body does not start with "DVTS"',
    );
  }
  const min = message[MIN_AT];
  const max = message[MAX_AT];
  if (min === undefined || max === undefined) {
    throw new ProtocolError("Cannot read the hello: it ends in its prefix");
  }
  if (min < 1 || min > max) {
    throw new ProtocolError(
      `Cannot read the hello: ${min} to ${max} is not a range of versions`,
    );
  }
  return { min, max };
}

/** Decodes a hello with its claims. */
export function readHello(message: Uint8Array): Hello & { claims: Claims } {
  const fields = new Fields("hello", message.subarray(HELLO_AT));
  const keyIds = fields.list("keys");
  if (keyIds.length > KEY_IDS || !keyIds.every(isKeyId)) {
    throw fields.error(
      `its keys must be at most ${KEY_IDS}, of ${KEY_ID_SIZE} bytes each`,
    );
  }
  const expect = fields.text("expect");
  if (expect !== "" && !isId(expect)) {
    throw fields.error("the expected id is malformed");
  }
  return {
    nonce: readNonce(fields),
    expect,
    introduction: readIntroduction(fields),
    claims: claimsOf(fields, keyIds),
  };
}

/** Encodes the second message, sent by the acceptor, without its proofs. */
export function writeWelcome(
  welcome: Welcome,
  { keyIds: [keyId], key, grant } = NO_CLAIMS,
): Uint8Array {
  const content = encodeFields({
    nonce: welcome.nonce,
    key,
    ...introductionFields(welcome.introduction),
    ...(grant.length > 0 ? { grant } : {}),
    ...(keyId === undefined ? {} : { keys: [keyId] }),
  });
  const frame = new Uint8Array(WELCOME_AT + content.length);
  writeHeader("welcome", frame);
  frame[VERSION_AT] = welcome.version;
  frame[LENGTH_AT] = content.length >> 8;
  frame[LENGTH_AT + 1] = content.length & 0xff;
  frame.set(content, WELCOME_AT);
  return frame;
}

/** Appends the proofs to a second message. */
export function withProofs(
  welcome: Uint8Array,
  { sig, mac } = NO_PROOFS,
): Uint8Array {
  const proofs = encodeFields({ sig, mac });
  const frame = new Uint8Array(welcome.length + proofs.length);
  frame.set(welcome);
  frame.set(proofs, welcome.length);
  return frame;
}

/** Decodes a welcome with its claims and proofs. Its version must be in `versions`. */
export function readWelcome(
  message: Uint8Array,
  versions: Versions,
): Welcome & {
  readonly claims: Claims;
  readonly proofs: Proofs;
  /** The bytes of the message that the proofs cover. */
  readonly unproven: Uint8Array;
} {
  const [version, high, low] = message.subarray(VERSION_AT, WELCOME_AT);
  if (version === undefined || high === undefined || low === undefined) {
    throw new ProtocolError("Cannot read the welcome: it ends in its prefix");
  }
  if (version < versions.min || version > versions.max) {
    throw new ProtocolError(
      `Cannot read the welcome: it chose version ${version}, which was not offered`,
    );
  }
  const end = WELCOME_AT + (high << 8 | low);
  if (end > message.length) {
    throw new ProtocolError("Cannot read the welcome: it ends too early");
  }
  const fields = new Fields("welcome", message.subarray(WELCOME_AT, end));
  const keyIds = fields.has("keys") ? fields.list("keys") : [];
  if (keyIds.length > 1 || !keyIds.every(isKeyId)) {
    throw fields.error(`its key must be one, of ${KEY_ID_SIZE} bytes`);
  }
  const unproven = message.subarray(0, end);
  const proofs = proofsOf("welcome", message.subarray(end));
  if (hasProof(proofs)) {
    refuseOtherForms("welcome", message, withProofs(unproven, proofs));
  }
  return {
    version,
    nonce: readNonce(fields),
    introduction: readIntroduction(fields),
    claims: claimsOf(fields, keyIds),
    proofs,
    unproven,
  };
}

/** Encodes the third message, in which the dialer authenticates. */
export function writeProof({ sig, mac } = NO_PROOFS): Uint8Array {
  return frame("proof", encodeFields({ sig, mac }));
}

/** Encodes the fourth message, in which the acceptor admits the dialer. */
export function writeFinish({ sig, mac } = NO_PROOFS): Uint8Array {
  return frame("finish", encodeFields(sig.length > 0 ? { sig, mac } : { mac }));
}

/** Decodes the proofs of a third or fourth message. */
export function readProofs(
  name: "proof" | "finish",
  message: Uint8Array,
): Proofs {
  const proofs = proofsOf(name, message.subarray(HEADER_SIZE));
  const write = name === "proof" ? writeProof : writeFinish;
  if (hasProof(proofs)) refuseOtherForms(name, message, write(proofs));
  return proofs;
}

function hasProof({ sig, mac }: Proofs): boolean {
  return sig.length + mac.length > 0;
}

// No later proof covers the bytes of a proof, so only one encoding of it is accepted.
function refuseOtherForms(
  name: string,
  message: Uint8Array,
  only: Uint8Array,
): void {
  if (
    message.length === only.length &&
    message.every((byte, at) => byte === only[at])
  ) return;
  throw new ProtocolError(
    `Cannot read the ${name}: its proofs are not in the only form of this version`,
  );
}

function frame(name: "proof" | "finish", body: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(HEADER_SIZE + body.length);
  writeHeader(name, bytes);
  bytes.set(body, HEADER_SIZE);
  return bytes;
}

function readNonce(fields: Fields): Uint8Array {
  const nonce = fields.bytes("nonce");
  if (nonce.length === NONCE_SIZE) return nonce;
  throw fields.error(`its nonce must be ${NONCE_SIZE} bytes`);
}

function claimsOf(fields: Fields, keyIds: readonly Uint8Array[]): Claims {
  const key = fields.bytes("key");
  if (key.length !== 0 && key.length !== KEY_SIZE) {
    throw fields.error(`its key must be ${KEY_SIZE} bytes`);
  }
  return { keyIds, key, grant: fields.bytesIfAny("grant") };
}

function isKeyId(value: unknown): value is Uint8Array {
  return value instanceof Uint8Array && value.length === KEY_ID_SIZE;
}

function proofsOf(
  name: "welcome" | "proof" | "finish",
  body: Uint8Array,
): Proofs {
  const fields = new Fields(name, body);
  const sig = name === "finish"
    ? fields.bytesIfAny("sig")
    : fields.bytes("sig");
  return { sig, mac: fields.bytes("mac") };
}
