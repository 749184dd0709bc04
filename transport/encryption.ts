/**
 * Certificates, names and limits for an encrypting transport: from the credentials of a
 * node, or fixed ones.
 */
import type {
  CertificateOptions,
  Certificates,
  Credentials,
  StallLimits,
} from "./credentials.ts";
import type { ConnectOptions } from "./types.ts";

/**
 * Application protocol of encrypted channels (RFC 7301). Connections for any other use
 * are refused.
 */
const ALPN = "devts/1";

/** Certificates, names and limits of a transport that encrypts. */
export interface Encryption {
  readonly alpn: string;
  /** Returns the certificates. Without `cert` and `key`, the transport cannot listen. */
  certificates(): Promise<CertificateOptions>;
  /** `true` if no authority of the runtime may issue certificates for the other end. */
  readonly isPrivate: boolean;
  /** Returns the name that the certificate of a dialled host must have. */
  serverName(hostname: string, options: ConnectOptions): string;
  onChange(callback: () => unknown): Disposable;
  /** Reports a failed incoming handshake, for which no connection is returned. */
  refused(reason: unknown): void;
  /** Limits for stalled handshakes. */
  readonly stalls: Required<StallLimits>;
}

const STALLS = { handshakes: 64, perHost: 16, met: () => {} };

/**
 * Encrypts with the credentials of a node: certificates name nodes, on whatever host they
 * are.
 */
export function byCredentials(credentials: Credentials): Encryption {
  return {
    alpn: credentials.alpn ?? ALPN,
    certificates: () => credentials.current(),
    isPrivate: true,
    serverName: (_, { serverName, expect }) =>
      serverName ?? credentials.serverName(expect),
    onChange: (callback) => credentials.onChange(callback),
    refused: (reason) => credentials.refused?.(reason),
    get stalls() {
      return { ...STALLS, ...credentials.stalls };
    },
  };
}

/** Encrypts with fixed certificates, which name hosts. */
export function byCertificates(options: CertificateOptions): Encryption {
  return {
    alpn: ALPN,
    certificates: () => Promise.resolve(options),
    isPrivate: false,
    // A trailing dot marks a fully qualified name and is not part of it.
    serverName: (hostname, { serverName }) =>
      serverName ?? hostname.replace(/\.$/, ""),
    onChange: () => ({ [Symbol.dispose]() {} }),
    refused: () => {},
    stalls: STALLS,
  };
}

/**
 * Returns the certificate to listen with.
 *
 * @throws {TypeError} If there is no certificate.
 */
export function ownCertificate(
  { cert, key }: CertificateOptions,
  address: string,
): Pick<Certificates, "cert" | "key"> {
  if (cert !== undefined && key !== undefined) return { cert, key };
  throw new TypeError(
    `Cannot listen on "${address}": it needs a certificate; give the transport the options cert and key`,
  );
}
