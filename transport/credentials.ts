/** The interfaces through which a transport gets certificates, and the names in them. */
import type { Transport } from "./types.ts";

/** A reserved domain (RFC 9476), for which no public authority issues certificates. */
export const DOMAIN = "devts.internal";

/** Certificates of a transport that has no {@linkcode Credentials}. */
export interface CertificateOptions {
  /** Certificate chain to listen with, as PEM. Required for `listen`. */
  readonly cert?: string;
  /** Private key of `cert`, as PEM. Required for `listen`. */
  readonly key?: string;
  /**
   * Certificates to trust when dialling, as PEM, in addition to those that the runtime
   * trusts, such as those of `NODE_EXTRA_CA_CERTS` in Node.js and Bun.
   *
   * @default {none}
   */
  readonly caCerts?: readonly string[];
}

/** Certificate, key and trusted authorities of a secured transport, as PEM. */
export interface Certificates {
  /** Certificate chain, with the node's own certificate first. */
  readonly cert: string;
  /** Private key of `cert`. */
  readonly key: string;
  /**
   * Trusted authorities. Deno also trusts its own. Server names under `.internal`
   * (RFC 9476) rule the public ones out, as they issue no certificates for them.
   */
  readonly caCerts: readonly string[];
}

/**
 * Limits for clients that begin a TLS handshake and never finish it. Deno keeps the
 * socket of such a connection until the client closes it.
 */
export interface StallLimits {
  /**
   * Maximum number of stalled handshakes of a listener. Above it, the listener continues
   * with `node:tls`, which can close their sockets.
   *
   * @default {64}
   */
  readonly handshakes?: number;
  /**
   * Maximum number of stalled handshakes of one host within a second, for a listener that
   * uses `node:tls`. Above it, further connections of the host are closed at once until
   * the second is over.
   *
   * @default {16}
   */
  readonly perHost?: number;
  /**
   * Reports a stalled handshake whose socket stays open, or a connection that was closed
   * because of `perHost`. Must not throw.
   */
  met?(limit: "handshakes" | "perHost"): void;
}

/**
 * Certificates of a {@linkcode SecurableTransport}. The transport asks for them at each
 * dial and at each start of a listener, so they may change.
 *
 * They authenticate only the accepting end, by its name, since the runtime has no client
 * certificates. The handshake of the nodes authenticates the dialer.
 */
export interface Credentials {
  /**
   * Application protocol that both ends must agree on (RFC 7301).
   *
   * @default {`"devts/1"`}
   */
  readonly alpn?: string;
  /** Returns the current certificates. If it rejects, so does `connect` or `listen`. */
  current(): Promise<Certificates>;
  /**
   * Returns the name that the certificate of the other end must have.
   *
   * @param id Id of the dialled node, if it is known.
   */
  serverName(id?: string): string;
  /**
   * Calls `callback` after each change. Listeners then use the new certificate for new
   * connections; open ones stay. If `callback` returns a promise, it resolves once this
   * is done, and never rejects.
   *
   * @returns Ends the calls when it is disposed.
   */
  onChange(callback: () => unknown): Disposable;
  /**
   * Optional. Reports a failed incoming handshake, for the log. Clients can cause any
   * number of calls. Must not throw. Transports whose connections report the failure on
   * first use do not call it.
   */
  refused?(reason: unknown): void;
  /** Limits for transports over TLS, which read them at each use. */
  readonly stalls?: StallLimits;
}

/**
 * Optional extension of {@linkcode Transport} for one that can encrypt. Any transport
 * with a way to use certificates can implement it, including a custom one.
 */
export interface SecurableTransport extends Transport {
  /**
   * Schemes that are encrypted once the transport is secured. The others stay as they
   * are.
   */
  readonly securable: readonly string[];
  /**
   * Returns the same transport, which then encrypts all connections of its `securable`
   * schemes. It never falls back to plain text: a peer that does not encrypt is refused.
   */
  secure(credentials: Credentials): Transport;
}

/** Returns true if a transport can encrypt. */
export function isSecurable(
  transport: Transport,
): transport is SecurableTransport {
  return "securable" in transport && "secure" in transport &&
    typeof transport.secure === "function";
}

/**
 * Returns the name in the certificate of a node. Without an id, returns a name that all
 * nodes have.
 */
export function serverName(id?: string): string {
  if (id === undefined) return `any.${DOMAIN}`;
  if (/^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/.test(id) && id !== "any") {
    return `${id}.${DOMAIN}`;
  }
  // Other ids are encoded in hexadecimal, split at the maximum length of a label.
  const labels = hex(id).match(/.{1,60}/g) ?? [];
  return `${labels.join(".")}.id.${DOMAIN}`;
}

/** Encodes the UTF-8 bytes of a text, or other bytes, in hexadecimal. */
export function hex(value: string | Uint8Array): string {
  const bytes = typeof value === "string"
    ? new TextEncoder().encode(value)
    : value;
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join(
    "",
  );
}
