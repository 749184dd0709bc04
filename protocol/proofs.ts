/**
 * Claims and proofs in the handshake, each of which covers all bytes before it.
 *
 * `mac1` is the HMAC of all bytes of the hello before it, with a key of one secret of the
 * dialer. It is last, so that the acceptor can drop messages of unauthenticated peers
 * before it parses anything. A `mac` is an HMAC with a key that is derived (HKDF) from the
 * secret, with the transcript as salt and the role in its label. A `sig` is an Ed25519
 * signature of the role and the transcript.
 *
 * The hash of the transcript is SHA-256. Both nonces are in every proof from the welcome
 * on, which prevents replay. The roles differ, which prevents reflection. Versions,
 * cluster and carrier are in the transcript, which prevents downgrades.
 *
 * An end without trust (`null`) claims, proves and requires nothing.
 */
import {
  concat,
  HASH_SIZE,
  isSignature,
  sha256,
  sized,
  utf8,
} from "./crypto.ts";
import {
  type Claims,
  type Hello,
  MAC_SIZE,
  NO_CLAIMS,
  NO_PROOFS,
  type Proofs,
  type Versions,
  writeHello,
} from "./messages.ts";
import { type Belief, type Identity, nodeIdOf, sign } from "./identity.ts";
import type { Keyring, SecretKey } from "./keyring.ts";
import {
  AuthenticationError,
  type Introduction,
  ProtocolError,
  type Proven,
} from "./types.ts";

/** Secrets and keys of a node, and the keys that it trusts. */
export interface Trust {
  /** Secrets of the cluster. A peer that knows none of them is a guest, or is refused. */
  readonly keyring: Keyring | null;
  /** Key of this node. */
  readonly identity: Identity | null;
  /** Keys that this node trusts. */
  readonly belief: Belief | null;
  /** Returns the time in ms since 1970, to check the validity of grants. */
  readonly now: () => number;
}

/** What two ends know of each other after their claims. */
export interface Bond {
  readonly trust: Trust | null;
  /** Claims of the peer. */
  readonly claims: Claims;
  /** Secret that both ends know. */
  readonly secret: SecretKey | null;
  /** What the peer may do once it has proven its claims. */
  readonly proven: Proven;
}

/** Label that distinguishes the proofs of the two ends and of the last message. */
type Role = "acceptor" | "dialer" | "finish";

const NONE = new Uint8Array(0);

/** Encodes the first message of a dialer, with its claims and its authentication code. */
export async function provingHello(
  hello: Hello,
  versions: Versions,
  { trust, helloSecret }: { trust: Trust | null; helloSecret?: SecretKey },
): Promise<Uint8Array> {
  const keys = await trust?.keyring?.secretKeys() ?? [];
  const m1 = writeHello(hello, versions, {
    ...claimsOf(trust),
    keyIds: keys.map(({ id }) => id),
  });
  const secret = helloSecret ?? keys[0];
  if (secret !== undefined) {
    const end = m1.length - MAC_SIZE;
    m1.set(await secret.first(m1.subarray(0, end)), end);
  }
  return m1;
}

/** Returns the secret that authenticates the first message, or `null`. */
export async function secretOfHello(
  trust: Trust | null,
  m1: Uint8Array,
): Promise<SecretKey | null> {
  if (trust === null || trust.keyring === null) return null;
  const end = m1.length - MAC_SIZE;
  if (end > 0) {
    const code = m1.subarray(end);
    const before = m1.subarray(0, end);
    for (const key of await trust.keyring.secretKeys()) {
      if (await key.isFirst(code, before)) return key;
    }
  }
  // Guests know no secret. If guests are not allowed, the message is not parsed.
  if (trust.belief !== null) return null;
  throw new AuthenticationError(
    "the dialer knows no secret of this node's cluster: it has none, or another one",
  );
}

/** Judges the claims of the peer. Throws if they are not sufficient. */
export async function meet(
  trust: Trust | null,
  role: "acceptor" | "dialer",
  peer: Introduction,
  claims: Claims,
  helloSecret: SecretKey | null,
): Promise<Bond> {
  if (trust === null) {
    if (claims.key.length === 0 && claims.keyIds.length === 0) {
      return { trust, claims, secret: null, proven: {} };
    }
    throw uncheckable("keys");
  }
  // The first secret of this node that the peer knows.
  const known = new Set(claims.keyIds.map((id) => id.join()));
  const keys = await trust.keyring?.secretKeys() ?? [];
  const secret = keys.find(({ id }) => known.has(id.join())) ?? helloSecret;
  const proven = await authorized(trust, role, peer, claims, secret);
  return { trust, claims, secret, proven };
}

/** Returns the claims of this end in its welcome. */
export function claimsFor({ trust, secret }: Bond): Claims {
  return { ...claimsOf(trust), keyIds: secret === null ? [] : [secret.id] };
}

/** Returns the hash with which the transcript starts. */
export async function startOf(
  side: { trust: Trust | null; carrier?: string },
  { cluster }: Introduction,
): Promise<Uint8Array> {
  const { trust, carrier = "" } = side;
  if (trust === null) return NONE;
  const channel = [sized(utf8(cluster)), sized(utf8(carrier))];
  return await sha256(utf8("devts-handshake/1\0"), ...channel);
}

/** Returns the hash of a transcript, which is empty if nothing is proven. */
export async function hash(
  { trust }: Bond,
  ...parts: readonly Uint8Array[]
): Promise<Uint8Array> {
  return trust === null ? NONE : await sha256(...parts);
}

/** Returns the proofs of this end. */
export async function prove(
  { trust, secret }: Bond,
  role: Role,
  transcript: Uint8Array,
): Promise<Proofs> {
  if (trust === null) return NO_PROOFS;
  const { identity } = trust;
  return {
    sig: identity === null
      ? NONE
      : await sign(identity, purpose(role), transcript),
    mac: secret === null ? NONE : await secret.prove(role, transcript),
  };
}

/** Rejects unless the peer has proven all of its claims. */
export async function check(
  { trust, claims: { key }, secret }: Bond,
  role: Role,
  transcript: Uint8Array,
  { sig, mac }: Proofs,
): Promise<void> {
  const holdsSecret = secret === null
    ? mac.length === 0
    : mac.length === HASH_SIZE && await secret.isProof(role, transcript, mac);
  const holdsKey = key.length === 0
    ? sig.length === 0
    : await isSignature(key, sig, concat(utf8(purpose(role)), transcript));
  if (holdsSecret && holdsKey) return;
  if (trust === null) throw uncheckable("a proof");
  const what = holdsSecret ? "own the key that it claims" : "know the secret";
  const who = role === "dialer" ? "dialer" : "acceptor";
  throw new AuthenticationError(`the ${who} has not proven to ${what}`);
}

/**
 * Returns what the peer may do once it has proven its claims. Throws if they are not
 * sufficient.
 */
async function authorized(
  trust: Trust,
  role: "acceptor" | "dialer",
  peer: Introduction,
  claims: Claims,
  secret: SecretKey | null,
): Promise<Proven> {
  const { key, grant } = claims;
  const { identity, belief, keyring, now } = trust;
  const fail = (fault: string): AuthenticationError =>
    new AuthenticationError(`the ${role} ("${peer.id}") is refused: ${fault}`);
  if (key.length > 0 && peer.id !== await nodeIdOf(key)) {
    throw fail("its id does not belong to its key");
  }
  const byKey = {
    ...(secret === null ? {} : { keyId: secret.name }),
    ...(key.length === 0 ? {} : { key }),
  };
  // If nodes have no keys of their own, a member only needs the secret.
  if (secret !== null && identity === null) return byKey;
  const fault = missingClaim(trust, role, claims, secret);
  if (fault !== null) throw fail(fault);
  if (isSame(key, identity?.key) || belief === null) return byKey;
  const { cluster } = peer;
  const verdict = await belief.judge({ key, grant, cluster, now: now() });
  if ("fault" in verdict) throw fail(verdict.fault);
  const { rights, ...term } = verdict;
  if (rights !== null) return { ...byKey, ...term, rights };
  if (secret === null && keyring !== null) {
    throw fail("its key belongs to a member, but it does not know the secret");
  }
  return { ...byKey, ...term };
}

/** Describes a claim that the peer lacks, or returns `null`. */
function missingClaim(
  { keyring, belief }: Trust,
  role: "acceptor" | "dialer",
  { key, keyIds }: Claims,
  secret: SecretKey | null,
): string | null {
  if (belief !== null) {
    return key.length > 0 ? null : "it has no key of its own";
  }
  if (secret !== null) return null;
  if (keyring !== null) return "it knows no secret of this node's cluster";
  if (keyIds.length > 0) return "it requires a secret, and this node has none";
  // A guest trusts an acceptor because of the certificate of its channel.
  return role === "acceptor" ? null : "this node trusts no keys";
}

function claimsOf(trust: Trust | null): Claims {
  const { key = NONE, grant = NONE } = trust?.identity ?? {};
  return { ...NO_CLAIMS, key, grant };
}

function isSame(key: Uint8Array, other: Uint8Array | undefined): boolean {
  return key.length > 0 && key.join() === other?.join();
}

function purpose(role: Role): string {
  return `devts/1 ${role}\0`;
}

function uncheckable(what: string): ProtocolError {
  return new ProtocolError(
    `Cannot finish the handshake: it offers ${what} that this node cannot check`,
  );
}
