/**
 * Version 1 of the protocol with proofs. Both ends of a connection prove that they know
 * the secret of the cluster, that they own a trusted key, or both.
 *
 * ```ts
 * import { Keyring } from "@devts/protocol/keyring";
 * import { createSecret } from "@devts/protocol/secret";
 * import { trusted } from "@devts/protocol/trusted";
 * import { assertEquals } from "@std/assert";
 *
 * const protocol = trusted({
 *   keyring: new Keyring(createSecret()),
 *   now: () => Date.now(),
 * });
 * assertEquals(protocol.headerSize, 4);
 * ```
 *
 * The messages are those of `@devts/protocol/v1`, with more entries in their maps: `keys`
 * has the ids of the secrets that an end knows (8 bytes each), `key` its Ed25519 public
 * key, and `grant` the grant of an authority for that key. The last 32 bytes of a hello
 * are its `mac`. `handshake.ts` and `proofs.ts` describe the proofs.
 *
 * The steps of the handshake are exported too. They do no I/O, so they can be used
 * without a channel, and attacked in tests.
 *
 * @module
 */
import { follow, random } from "./follow.ts";
import {
  accept,
  dial,
  SILENCE,
  type TrustedSide,
  type TrustedStep,
} from "./handshake.ts";
import type { Trust } from "./proofs.ts";
import type { Belief, Identity } from "./identity.ts";
import type { Keyring, SecretKey } from "./keyring.ts";
import { type Channel, type Protocol, ProtocolError } from "./types.ts";
import { v1 } from "./v1.ts";

export type {
  Side,
  TrustedAdmit,
  TrustedEnd,
  TrustedReceive,
  TrustedSide,
  TrustedStep,
} from "./handshake.ts";
export type { Trust } from "./proofs.ts";

/** Options of {@linkcode trusted}. At least one of the first three is required. */
export interface TrustedOptions {
  /** Secrets of the cluster. */
  readonly keyring?: Keyring;
  /** Key of this node. */
  readonly identity?: Identity;
  /**
   * Keys that this node trusts: those of members, or of guests if members know a secret.
   */
  readonly belief?: Belief;
  /** Returns the time in ms since 1970, to check the validity of grants. */
  readonly now: () => number;
}

/**
 * Creates version 1 of the protocol with proofs.
 *
 * - With a keyring, members prove that they know one of its secrets. With an identity and
 *   a belief, they also prove that they own a trusted key.
 * - With a keyring and a belief but no identity, the belief applies to guests, which know
 *   no secret but own a key.
 * - With only an identity, this node is a guest. It trusts any acceptor, and relies on
 *   the certificate of the channel.
 *
 * `introduce` rejects with an `AuthenticationError` if a proof is missing or wrong. The
 * other side gets no answer.
 */
export function trusted(options: TrustedOptions): Protocol {
  const { keyring = null, identity = null, belief = null, now } = options;
  const trust: Trust = { keyring, identity, belief, now };
  /** Id of the secret that the last acceptor knew. */
  let known: string | undefined;
  return {
    ...v1(),
    introduce: async (channel, options) => {
      const { role, self, expect, carrier = "" } = options;
      const side = { self, expect, random, carrier, trust };
      if (role === "acceptor") {
        return await follow(acceptTrusted(side), channel, options);
      }
      const helloSecret = await secretForHello(keyring, known, options.attempt);
      const first = await dialTrusted({
        ...side,
        ...(helloSecret && { helloSecret }),
      });
      const introduced = await follow(first, answering(channel), options);
      if ("peer" in introduced) known = helloSecret?.name;
      return introduced;
    },
  };
}

/** Begins the handshake of the dialer. */
export function dialTrusted(side: TrustedSide): Promise<TrustedStep> {
  return dial(side);
}

/** Begins the handshake of the acceptor. */
export function acceptTrusted(side: TrustedSide): TrustedStep {
  return accept(side);
}

/** Returns the secret that the last acceptor knew. Further attempts get the next ones. */
async function secretForHello(
  keyring: Keyring | null,
  known: string | undefined,
  attempt = 0,
): Promise<SecretKey | undefined> {
  const keys = await keyring?.secretKeys() ?? [];
  const first = Math.max(0, keys.findIndex(({ name }) => name === known));
  return keys[(first + attempt) % keys.length];
}

/** Wraps the channel to an acceptor, which does not answer peers that it does not trust. */
function answering(channel: Channel): Channel {
  return {
    send: (message) => channel.send(message),
    receive: async (options) => {
      try {
        return await channel.receive(options);
      } catch (cause) {
        throw new ProtocolError(SILENCE, { cause });
      }
    },
  };
}
