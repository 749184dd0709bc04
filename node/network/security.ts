/**
 * Decides which addresses a node may listen on and dial, by the way it is protected.
 */
import type { Address, Connection, StallLimits } from "@devts/transport";
import type { Refusal } from "@devts/protocol";
import type { Keyring } from "@devts/protocol/keyring";
import { scopeOf } from "./address.ts";

/**
 * The command that prints a secret with this runtime, as `secretCommand()` of `@devts/protocol` returns it:
 * this package imports only types from there.
 */
const SECRET_COMMAND = "Deno" in globalThis
  ? "deno run jsr:@devts/devts/cli secret"
  : `${"Bun" in globalThis ? "bun --bun x" : "npx"} @devts/devts secret`;

/** The protection of a node. The protocol authenticates peers; this is about transports. */
export interface Security {
  /** Validity of the grant by which other nodes trust this one. Missing without a grant. */
  readonly grant?: { readonly from: number; readonly until: number };
  /** Schemes whose connections are encrypted. */
  readonly encrypted: readonly string[];
  /** `true` if other schemes may be used outside loopback, too. */
  readonly plaintext: boolean;
  /**
   * `true` if each member has its own key. If a dial did not know the id of the node that
   * answers, it is repeated with that id, so that no member can pretend to be another one.
   */
  readonly exact: boolean;
  /** Secrets of the cluster, or `null`. */
  readonly keyring: Keyring | null;
  /** Stops trusting the key of a node. Missing if members have no keys. */
  revoke?(id: string): void;
  /** Sets a callback for peers that were refused in the TLS handshake. */
  onRefused?(callback: (reason: unknown) => void): void;
  /** Limits connections that stall in the TLS handshake. */
  boundStalls?(limits: StallLimits): void;
}

/** A time span, in ms since 1970. */
export type Validity = NonNullable<Security["grant"]>;

/** The options of a node that decide which addresses it may use. */
export interface SecurityPolicy {
  readonly security: Security | null;
  readonly insecure: boolean;
  /** `true` if the program has passed `undefined` as the secret. */
  readonly lacksSecret?: boolean;
  /** Decides whether to refuse whoever is at the other end of a connection. */
  readonly refuseStranger?:
    | ((connection: Connection) => Promise<Refusal | null>)
    | undefined;
}

/**
 * Returns why a node must not listen on an address, or `null`. Loopback addresses need no
 * protection, except for WebSockets, which web proxies pass on. All others count as open to everyone.
 */
export function listenFault(
  address: Address,
  policy: SecurityPolicy,
): string | null {
  if (policy.insecure) return null;
  const isLocal = scopeOf(address) === "local";
  if (policy.security !== null) {
    return isLocal ? null : plaintextFault(address, policy.security);
  }
  const isWeb = /^wss?:/i.test(address);
  if (isLocal && !isWeb) return null;
  const why = isLocal
    ? "a proxy can pass anybody on to a WebSocket"
    : "it is not a loopback address";
  const advice = policy.lacksSecret
    ? "the option `secret` is undefined; set the missing environment variable, "
    : "nodes are not authenticated; " +
      `pass \`secret\` (\`${SECRET_COMMAND}\` prints one) ` +
      `or \`identity\`, ${isWeb ? "" : "listen on 127.0.0.1, "}`;
  return `${why}, and ${advice}` +
    "or pass `insecure: true` if everyone who can connect may read and send events";
}

/** @throws {TypeError} If a secret or an identity would not protect a node, or `insecure` contradicts it. */
export function checkProtection(
  { security, insecure }: SecurityPolicy,
  isLinkedByRouter: boolean,
): void {
  if (security === null || insecure === isLinkedByRouter) return;
  throw new TypeError(
    insecure
      ? "Cannot create a node with `insecure` and a secret or an identity: use only one of them"
      : "Cannot create a node with a secret or an identity: its router opens its own links, which they do not protect. " +
        "Protect the router's server, such as NATS, with its own credentials and TLS. Then remove the option, or keep it for a database with `insecure: true`",
  );
}

/** Returns why a node must not dial an address, or `null`. */
export function dialFault(
  address: Address,
  { security }: SecurityPolicy,
): string | null {
  if (security === null || scopeOf(address) === "local") return null;
  return plaintextFault(address, security);
}

/** Returns a warning for the operator about an address that the node joins, or `null`. */
export function joinRiskOf(
  address: Address,
  { insecure, lacksSecret = false }: SecurityPolicy,
): string | null {
  if (!lacksSecret || insecure || scopeOf(address) === "local") return null;
  return "the option `secret` is undefined, so the connection is not encrypted, " +
    "unless its transport does that; set the missing environment variable, " +
    "or pass `insecure: true` if the cluster has no secret";
}

/** Returns a warning for the operator about an address on which the node listens, or `null`. */
export function riskOf(
  address: Address,
  policy: SecurityPolicy,
): string | null {
  if (scopeOf(address) === "local") return null;
  if (policy.security === null) {
    return "is open to everyone who can connect: `insecure` is set";
  }
  return plaintextFault(address, { ...policy.security, plaintext: false }) ===
      null
    ? null
    : "is not encrypted: `plaintext` is set, so everyone on the network path can read " +
      "and take over connections";
}

/** Returns true if connections to an address are encrypted with the credentials of the node. */
export function isEncrypted(
  address: Address,
  { encrypted }: Security,
): boolean {
  return encrypted.includes(
    address.slice(0, Math.max(0, address.indexOf(":"))),
  );
}

/** Returns why this node does not encrypt, and what to do about it. */
export function plaintextReason(security: Security | null): string {
  if (security === null) {
    return "it encrypts, and this node does not; create this node with " +
      "the `secret` of its cluster or with an `identity`, and without `plaintext`";
  }
  return security.plaintext
    ? "it encrypts, and this node does not, as `plaintext` is set; create it without"
    : "it encrypts, and the transport of this node cannot; give it a transport with " +
      "a method `secure`, such as `tcp()`, or create all nodes with `plaintext`";
}

function plaintextFault(address: Address, security: Security): string | null {
  if (security.plaintext || isEncrypted(address, security)) return null;
  const known = security.encrypted.map((scheme) => `${scheme}://`).join(", ");
  return `it is not encrypted; use one of ${known}, ` +
    "or pass `plaintext: true` if nobody on the network path can read or change messages";
}
