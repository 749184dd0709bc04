/**
 * Composes the parts of a node that has a secret, an identity or both: encryption, the
 * handshake with proofs, and what they allow.
 */
import type { Security } from "@devts/node";
import {
  AuthenticationError,
  type Protocol,
  ProtocolError,
} from "@devts/protocol";
import {
  Belief,
  type Identity,
  nodeIdOf,
  parseKey,
  readGrant,
  type TrustOptions,
} from "@devts/protocol/identity";
import { Keyring } from "@devts/protocol/keyring";
import type { Secret } from "@devts/protocol/secret";
import { v1 } from "@devts/protocol/v1";
import {
  type Certificates,
  ConnectionError,
  type Credentials,
  isSecurable,
  serverName,
  type StallLimits,
  type Transport,
  wrapTransport,
} from "@devts/transport";

/** The identity of a node, with an optional certificate of an authority for its key. */
export interface NodeIdentity extends Identity {
  /** The certificate as PEM. Without one, peers must trust the key itself. */
  readonly certificate?: string;
}

/** Loads the module that issues certificates, which only some nodes need. */
export type CertificateMaker = () => Promise<
  typeof import("@devts/transport/certificates")
>;

/** Options that protect a node. */
export interface ProtectionOptions {
  readonly cluster: string;
  readonly id: string;
  readonly secret?: Secret | readonly Secret[] | undefined;
  readonly identity?: NodeIdentity;
  readonly trust?: TrustOptions;
  readonly plaintext?: boolean;
}

/** Parts of a protected node. */
export interface Protection {
  readonly transport: Transport;
  /** Encrypts a further transport, if it can, even with `plaintext`. */
  secure(transport: Transport): Transport;
  readonly protocol: Protocol;
  readonly security: Security;
}

/** Schemes that are encrypted with public certificates. */
const WEB = ["wss"];

/**
 * Creates the parts of a node with a secret, a key or both. Large modules are loaded with
 * the first connection.
 *
 * @throws {TypeError} If a secret or a key is malformed.
 */
export function protect(
  options: ProtectionOptions,
  transport: Transport,
  certificates: CertificateMaker | null,
): Protection {
  const { secret, identity, trust, plaintext = false } = options;
  const keyring = secret === undefined ? null : new Keyring(secret);
  const belief = trust === undefined ? null : new Belief(trust);
  const isCovered = certificates !== null && isSecurable(transport) &&
    !plaintext;
  const credentials = new LazyCredentials(() =>
    credentialsOf(options, keyring, certificates)
  );
  const watch: { refused?: (reason: unknown) => void } = {};
  credentials.refused = (reason) => watch.refused?.(reason);
  const secure = (plain: Transport): Transport =>
    isSecurable(plain)
      ? explained(
        plain.secure(credentials),
        identity !== undefined && belief !== null,
      )
      : plain;
  return {
    transport: isCovered ? secure(transport) : transport,
    secure,
    protocol: lazyProtocol(async () => {
      const { trusted } = await import("@devts/protocol/trusted");
      return trusted({
        ...(keyring && { keyring }),
        ...(identity && { identity }),
        ...(belief && { belief }),
        now: Date.now,
      });
    }),
    security: {
      ...(identity && identity.grant.length > 0 &&
        { grant: readGrant(identity.grant) }),
      encrypted: [...isCovered ? transport.securable : [], ...WEB],
      plaintext,
      exact: identity !== undefined && belief !== null,
      keyring,
      ...(belief && { revoke: (id: string) => belief.revoke(id) }),
      onRefused: (callback) => {
        watch.refused = callback;
      },
      boundStalls: (limits) => {
        credentials.stalls = limits;
      },
    },
  };
}

/** Returns version 1 of the protocol. Its handshake with proofs is loaded on first use. */
function lazyProtocol(load: () => Promise<Protocol>): Protocol {
  let loaded: Promise<Protocol> | undefined;
  return {
    ...v1(),
    introduce: async (channel, options) => {
      loaded ??= load();
      return await (await loaded).introduce(channel, options);
    },
  };
}

/** Returns credentials that issue certificates on demand. */
async function credentialsOf(
  { cluster, id, identity, trust }: ProtectionOptions,
  keyring: Keyring | null,
  certificates: CertificateMaker | null,
): Promise<Credentials> {
  if (certificates === null) {
    throw new TypeError("this program cannot issue certificates");
  }
  const { keyCredentials, secretCredentials } = await certificates();
  if (identity !== undefined && trust !== undefined) {
    return keyCredentials({
      id,
      keys: identity.keys,
      ...await trustedKeysOf(trust),
      ...(identity.certificate && { certificate: identity.certificate }),
    });
  }
  if (keyring === null) {
    // `join` rejects with this kind of error, as no later attempt can succeed.
    throw new AuthenticationError(
      "a node without `secret` and `trust` can only dial wss:// addresses",
    );
  }
  return secretCredentials({
    id,
    cluster,
    onChange: (callback) => keyring.onChange(callback),
    secrets: async () =>
      (await keyring.secretKeys()).map(({ secret }) => secret),
  });
}

async function trustedKeysOf({ keys = [], authorities = [] }: TrustOptions) {
  const members = keys.filter((key) => typeof key === "string");
  return {
    believed: await Promise.all(members.map(async (text) => {
      const key = parseKey(text);
      return { id: await nodeIdOf(key), key };
    })),
    authorities: authorities.map(parseKey),
  };
}

class LazyCredentials implements Credentials {
  refused: (reason: unknown) => void = () => {};
  stalls: StallLimits = {};
  readonly #load: () => Promise<Credentials>;
  #loaded: Promise<Credentials> | undefined;

  constructor(load: () => Promise<Credentials>) {
    this.#load = load;
  }

  async current(): Promise<Certificates> {
    return await (await this.#credentials).current();
  }

  serverName(id?: string): string {
    return serverName(id);
  }

  onChange(callback: () => unknown): Disposable {
    let changes: Disposable | undefined;
    let isDisposed = false;
    this.#credentials.then((credentials) => {
      if (!isDisposed) changes = credentials.onChange(callback);
    }, () => {}); // `current` reports the error
    return {
      [Symbol.dispose]() {
        isDisposed = true;
        changes?.[Symbol.dispose]();
      },
    };
  }

  get #credentials(): Promise<Credentials> {
    return this.#loaded ??= this.#load();
  }
}

const OTHER_NODE = "another node answered than the one that was dialled";

/**
 * Wraps a transport so that its certificate errors contain advice for the operator.
 *
 * Without keys, any member can issue a certificate for any id, so the handshake of the nodes checks who answers.
 * If TLS did, the successor at the address of a crashed node would only see a dialer that distrusts it. QUIC
 * keeps the name, as it reuses sessions by name.
 */
function explained(transport: Transport, hasKeys: boolean): Transport {
  return wrapTransport(transport, {
    connect: async (address, options) => {
      const { expect: _, ...unnamed } = options ?? {};
      const checksName = hasKeys || address.startsWith("quic:");
      try {
        return await transport.connect(address, checksName ? options : unnamed);
      } catch (error) {
        if (!(error instanceof ConnectionError)) throw error;
        const why = explanationOf(error.message);
        if (why === null) throw error;
        const what = `Cannot connect to "${address}": `;
        // With the original text, Deno would advise to turn the check of certificates off.
        const detail = error.message.replace(what, "")
          .replace("invalid peer certificate: ", "");
        // If another node answered, a later attempt may reach the right one.
        const Cause = why === OTHER_NODE ? ProtocolError : AuthenticationError;
        throw new ConnectionError(
          `${what}${why}`,
          { cause: new Cause(detail) },
        );
      }
    },
  });
}

function explanationOf(message: string): string | null {
  if (!message.includes("invalid peer certificate")) return null;
  if (/not valid for name/i.test(message)) {
    return OTHER_NODE;
  }
  if (/expired|not valid (?:yet|before)/i.test(message)) {
    return "its certificate has expired or is not valid yet; compare the clocks, " +
      "and renew its grant if it has one";
  }
  return "it has another secret than this node, or belongs to another cluster, " +
    "or its key is not trusted; compare the options `secret`, `cluster` and `trust` of both";
}
