/**
 * The handshake as steps without I/O: hello, welcome, proof, finish. Each side can refuse
 * instead of its next message.
 *
 * ```text
 * th0 = H("devts-handshake/1\0" · sized(cluster) · sized(carrier))
 * D→A  m1  nonceD, key, ids of secrets, expected id, introduction, mac1
 * A→D  m2  version, nonceA, key, id of a secret, introduction, sigA, macA
 *      th1 = H(th0 · m1 · m2 up to its proofs)    both proofs are of th1, as "acceptor"
 * D→A  m3  sigD, macD                    th2 = H(th1 · m2), as "dialer"
 * A→D  m4  sig, mac                      th3 = H(th2 · m3), as "finish"
 * ```
 *
 * `proofs.ts` describes the proofs. An end without trust claims and proves nothing, and
 * all of these fields are empty. Otherwise, a peer that fails to authenticate gets no
 * answer: the step rejects, and nothing is sent.
 */
import {
  describe,
  FRAME,
  type FrameName,
  HEADER_SIZE,
  headerFault,
} from "./frames.ts";
import { checked, isId } from "./introduction.ts";
import {
  MESSAGE_LIMIT,
  NONCE_SIZE,
  readHello,
  readProofs,
  readVersions,
  readWelcome,
  type Versions,
  withProofs,
  writeFinish,
  writeProof,
  writeWelcome,
} from "./messages.ts";
import {
  type Bond,
  check,
  claimsFor,
  hash,
  meet,
  prove,
  provingHello,
  secretOfHello,
  startOf,
  type Trust,
} from "./proofs.ts";
import { readRefusal, writeRefusal } from "./refusal.ts";
import type { SecretKey } from "./keyring.ts";
import {
  AuthenticationError,
  type Introduced,
  type Introduction,
  ProtocolError,
  type Proven,
  type Refusal,
} from "./types.ts";

/** Protocol versions that this file implements. */
const VERSIONS: Versions = { min: 1, max: 1 };

/** The likely causes when an acceptor closes the connection without an answer. */
export const SILENCE =
  "the acceptor closed the connection without an answer: it has another secret or none, " +
  "does not trust this node's key, or belongs to another cluster";

/** Input of one end of the handshake. */
export interface Side {
  /** Returns what this node announces about itself. */
  readonly self: () => Introduction;
  /** Id of the dialled node, if it is known. */
  readonly expect?: string | undefined;
  /** Returns cryptographically random bytes. */
  readonly random: (length: number) => Uint8Array;
}

/** Input of one end of a handshake with proofs. */
export interface TrustedSide extends Side {
  /** Kind of channel, with the same word at both ends. */
  readonly carrier: string;
  /** Secrets, keys and trust of this end. */
  readonly trust: Trust;
  /**
   * Secret that authenticates the first message of a dialer, so that the acceptor can drop
   * those of unauthenticated peers. Both ends then prove the acceptor's first secret that
   * the dialer knows too.
   *
   * @default {the secret in use}
   */
  readonly helloSecret?: SecretKey;
}

/** One end of any handshake. With `null`, it proves nothing and requires no proofs. */
export type AnySide = TrustedSide | Side & { readonly trust: null };

/**
 * The next action in a handshake. A handshake does no I/O and has no other state: each
 * step contains the function that returns the following one.
 */
export type TrustedStep = TrustedReceive | TrustedAdmit | TrustedEnd;

/** Send `send`, if there is one. Then receive a message and pass it to `next`. */
export interface TrustedReceive {
  /** Kind of action. */
  readonly type: "receive";
  /** Message to send first. */
  readonly send?: Uint8Array;
  /**
   * Rejects with a `ProtocolError` if the message, or the end of the connection (`null`),
   * is not allowed here. Rejects with an {@linkcode AuthenticationError} if a proof is
   * missing or wrong.
   */
  readonly next: (message: Uint8Array | null) => Promise<TrustedStep>;
}

/** Decide whether to refuse the peer, and pass the decision to `next`. */
export interface TrustedAdmit {
  /** Kind of action. */
  readonly type: "admit";
  /** Introduction of the peer. */
  readonly peer: Introduction;
  /** Proofs that the peer has given. */
  readonly proven: Proven;
  /** Continues with the decision; `null` admits the peer. */
  readonly next: (refusal: Refusal | null) => Promise<TrustedStep>;
}

/** Send `send`, if there is one. The handshake is over. */
export interface TrustedEnd {
  /** Kind of action. */
  readonly type: "end";
  /** Message to send. */
  readonly send?: Uint8Array;
  /** Result of the handshake. */
  readonly introduced: Introduced;
}

/** Begins the handshake of the dialer. */
export async function dial(side: AnySide): Promise<TrustedStep> {
  const self = checked(side.self());
  const { expect = "" } = side;
  if (side.expect !== undefined && !isId(expect)) {
    throw new RangeError(
      "Cannot introduce this node: the id that it expects must be 1 to 64 printable ASCII characters",
    );
  }
  const hello = { nonce: side.random(NONCE_SIZE), expect, introduction: self };
  const m1 = await provingHello(hello, VERSIONS, side);
  return {
    type: "receive",
    send: m1,
    next: (message) => onWelcome(side, self, m1, message),
  };
}

/** Begins the handshake of the acceptor. */
export function accept(side: AnySide): TrustedStep {
  return { type: "receive", next: (message) => onHello(side, message) };
}

async function onHello(
  side: AnySide,
  message: Uint8Array | null,
): Promise<TrustedStep> {
  const { bytes: m1 } = expected(["hello"], message);
  const helloSecret = await secretOfHello(side.trust, m1);
  const mayKnow = side.trust === null || helloSecret !== null;
  const offered = readVersions(m1);
  const version = Math.min(offered.max, VERSIONS.max);
  if (version < Math.max(offered.min, VERSIONS.min)) {
    return refuse(noCommonVersion(offered), mayKnow);
  }
  const { expect, introduction: peer, claims } = readHello(m1);
  const self = checked(side.self());
  const refusal = disagreement(peer, self, expect);
  // A node that dials itself gets this refusal from itself, even without a common secret.
  if (refusal !== null && (mayKnow || refusal.code !== "self")) {
    return refuse(refusal, mayKnow);
  }
  const bond = await meet(side.trust, "dialer", peer, claims, helloSecret);
  const nonce = side.random(NONCE_SIZE);
  const unproven = writeWelcome(
    { version, nonce, introduction: self },
    claimsFor(bond),
  );
  const th1 = await hash(bond, await startOf(side, self), m1, unproven);
  const m2 = withProofs(unproven, await prove(bond, "acceptor", th1));
  const th2 = await hash(bond, th1, m2);
  return {
    type: "receive",
    send: m2,
    next: (message) => onProof({ peer, version, bond, mayKnow }, th2, message),
  };
}

/** A dialer before its proof. */
interface Caller {
  readonly peer: Introduction;
  readonly version: number;
  readonly bond: Bond;
  /** `true` if it may get answers, and is believed. */
  readonly mayKnow: boolean;
}

async function onProof(
  { peer, version, bond, mayKnow }: Caller,
  th2: Uint8Array,
  message: Uint8Array | null,
): Promise<TrustedStep> {
  const { name, bytes: m3 } = expected(["proof", "refusal"], message);
  if (name === "refusal") return refused(m3, mayKnow);
  await check(bond, "dialer", th2, readProofs("proof", m3));
  const { proven } = bond;
  return admit(peer, proven, async () => {
    const th3 = await hash(bond, th2, m3);
    return {
      type: "end",
      send: writeFinish(await prove(bond, "finish", th3)),
      introduced: { peer, version, proven },
    };
  });
}

async function onWelcome(
  side: AnySide,
  self: Introduction,
  m1: Uint8Array,
  message: Uint8Array | null,
): Promise<TrustedStep> {
  const { trust, expect = "" } = side;
  const { name, bytes: m2 } = answer(["welcome", "refusal"], message, trust);
  if (name === "refusal") return refused(m2, trust === null);
  const { introduction: peer, version, claims, proofs, unproven } = readWelcome(
    m2,
    VERSIONS,
  );
  const bond = await meet(trust, "acceptor", peer, claims, null);
  const th1 = await hash(bond, await startOf(side, self), m1, unproven);
  await check(bond, "acceptor", th1, proofs);
  const refusal = disagreement(self, peer, expect);
  if (refusal !== null) return refuse(refusal, true);
  const th2 = await hash(bond, th1, m2);
  const { proven } = bond;
  return admit(peer, proven, async () => {
    const m3 = writeProof(await prove(bond, "dialer", th2));
    const th3 = await hash(bond, th2, m3);
    return {
      type: "receive",
      send: m3,
      next: async (message) => {
        const { name, bytes } = answer(["finish", "refusal"], message, trust);
        if (name === "refusal") return refused(bytes, true);
        await check(bond, "finish", th3, readProofs("finish", bytes));
        return { type: "end", introduced: { peer, version, proven } };
      },
    };
  });
}

function admit(
  peer: Introduction,
  proven: Proven,
  admitted: () => Promise<TrustedStep>,
): TrustedAdmit {
  return {
    type: "admit",
    peer,
    proven,
    next: async (refusal) =>
      refusal === null ? await admitted() : refuse(refusal, true),
  };
}

/** Refuses the peer. An unauthenticated peer gets no answer. */
function refuse(refusal: Refusal, mayKnow: boolean): TrustedEnd {
  if (!mayKnow) throw new AuthenticationError(refusal.detail);
  return {
    type: "end",
    send: writeRefusal(refusal),
    introduced: { refusal, by: "us" },
  };
}

/** Handles a refusal by the peer. The incarnation in it counts only if it is believed. */
function refused(message: Uint8Array, isBelieved: boolean): TrustedEnd {
  const { code, detail, ...more } = readRefusal(message);
  const refusal = { code, detail, ...(isBelieved ? more : {}) };
  return { type: "end", introduced: { refusal, by: "them" } };
}

/**
 * Returns the reason for which the two nodes must not be linked, or `null`. Both sides
 * use this function. Its sentences name the dialer and the acceptor, so that they are
 * correct on both sides.
 */
function disagreement(
  dialer: Introduction,
  acceptor: Introduction,
  expect: string,
): Refusal | null {
  if (dialer.cluster !== acceptor.cluster) {
    return {
      code: "cluster",
      detail:
        `the dialer belongs to cluster "${dialer.cluster}", the acceptor to cluster "${acceptor.cluster}"`,
    };
  }
  if (dialer.format !== acceptor.format) {
    return {
      code: "format",
      detail:
        `the dialer's data has the format "${dialer.format}", the acceptor's "${acceptor.format}"`,
    };
  }
  if (dialer.id === acceptor.id) return sameId(dialer, acceptor);
  for (const part of ["router", "membership"] as const) {
    const [one, other] = [dialer[part], acceptor[part]];
    // Released nodes do not name them.
    if (one === undefined || other === undefined || one === other) continue;
    return {
      code: "format",
      detail: `the dialer's ${part} is "${one}", the acceptor's "${other}"`,
    };
  }
  if (expect !== "" && expect !== acceptor.id) {
    return {
      code: "unexpected",
      detail:
        `node "${expect}" was dialled, but node "${acceptor.id}" answered`,
    };
  }
  return null;
}

function sameId(dialer: Introduction, acceptor: Introduction): Refusal {
  if (dialer.incarnation === acceptor.incarnation) {
    return { code: "self", detail: `node "${dialer.id}" has dialled itself` };
  }
  return {
    code: "conflict",
    detail: `two programs share the id "${dialer.id}": give each its own`,
  };
}

function noCommonVersion(offered: Versions): Refusal {
  return {
    code: "version",
    detail:
      `the dialer speaks versions ${offered.min} to ${offered.max}, the acceptor ${VERSIONS.min} to ${VERSIONS.max}`,
  };
}

/** Returns the answer of an acceptor, which ignores peers that it does not trust. */
function answer<Name extends FrameName>(
  names: readonly Name[],
  message: Uint8Array | null,
  trust: Trust | null,
): { name: Name; bytes: Uint8Array } {
  if (message !== null || trust === null) return expected(names, message);
  throw new ProtocolError(`Cannot finish the handshake: ${SILENCE}`);
}

/** Returns the received frame if its type is one of `names`, or else throws. */
function expected<Name extends FrameName>(
  names: readonly Name[],
  message: Uint8Array | null,
): { name: Name; bytes: Uint8Array } {
  if (message === null) throw surprise(names, "the connection ended");
  if (message.length > MESSAGE_LIMIT) {
    throw surprise(
      names,
      `a message of ${message.length} bytes came, over the limit of ${MESSAGE_LIMIT}`,
    );
  }
  const name = names.find((name) => FRAME[name] === message[0]);
  if (name === undefined || message.length < HEADER_SIZE) {
    throw surprise(names, `${describe(message)} came`);
  }
  const fault = headerFault(message);
  if (fault === null) return { name, bytes: message };
  throw surprise(names, `${describe(message)} came that ${fault}`);
}

function surprise(names: readonly FrameName[], what: string): ProtocolError {
  return new ProtocolError(
    `Cannot finish the handshake: expected a ${
      names.join(" or a ")
    }, but ${what}`,
  );
}
