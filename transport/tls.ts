/**
 * Messages over TLS over TCP: addresses are `tls://host:port`.
 *
 * ```ts
 * import { tls } from "@devts/transport/tls";
 * import { assertEquals } from "@std/assert";
 *
 * async function echo(cert: string, key: string): Promise<void> {
 *   const transport = tls({ cert, key });
 *   await using listener = await transport.listen("tls://127.0.0.1:0");
 *   for await (const connection of listener) {
 *     const message = await connection.receive();
 *     if (message !== null) await connection.send(message);
 *     await connection.close();
 *   }
 * }
 *
 * assertEquals(tls().schemes, ["tls"]);
 * assertEquals(typeof echo, "function");
 * ```
 *
 * @module
 */

import { byCertificates, byCredentials } from "./encryption.ts";
import { TlsTransport } from "./tls_transport.ts";
import type {
  CertificateOptions,
  Credentials,
  SecurableTransport,
} from "./credentials.ts";
import type { FrameLimits } from "./framing.ts";
import type { Transport } from "./types.ts";

/** Options of {@linkcode tls}: certificates, and the limits of its connections. */
export interface TlsOptions extends FrameLimits, CertificateOptions {}

const SCHEME = "tls";

/**
 * Creates a transport for TLS 1.3 and 1.2 over TCP.
 *
 * - Addresses are `tls://host:port`, as with TCP.
 * - The certificate of the accepting end must have the name `serverName`, or else the
 *   host of the address. The dialer is not authenticated here, but by the handshake of
 *   the nodes.
 * - Both sides end a TLS handshake after 5 s. A client that stalls blocks nobody else: a
 *   listener returns each connection at once, and its first read waits for the handshake.
 *   (Deno keeps the socket of an abandoned handshake until the client closes it. After 64
 *   of them, the listener continues with `node:tls`, which can close them but receives
 *   data about half as fast. Other runtimes always use `node:tls`.)
 * - A connection that breaks or is cut on its way rejects. On Bun, one that is cut between two
 *   messages looks as if the other end had closed it.
 * - Deno cannot disable Nagle's algorithm on the accepting side. If that side sends two
 *   messages in a row, the second one can be delayed by up to 40 ms. The dialing side is
 *   not affected.
 * - A secured transport uses its credentials instead of `cert`, `key` and `caCerts`.
 *
 * @example Dial a server that has a certificate of your own
 * ```ts
 * import { tls } from "@devts/transport/tls";
 *
 * async function send(caCert: string, message: Uint8Array): Promise<void> {
 *   const transport = tls({ caCerts: [caCert] });
 *   await using connection = await transport.connect("tls://example.com:7946");
 *   await connection.send(message);
 * }
 * console.log(typeof send);
 * ```
 *
 * @param options Certificates and limits.
 * @returns A transport for the scheme `tls`.
 */
export function tls(options: TlsOptions = {}): SecurableTransport {
  return new SecurableTlsTransport(options);
}

class SecurableTlsTransport extends TlsTransport implements SecurableTransport {
  readonly securable: readonly string[] = [SCHEME];
  readonly #options: TlsOptions;

  constructor(options: TlsOptions) {
    super(SCHEME, byCertificates(options), options);
    this.#options = options;
  }

  secure(credentials: Credentials): Transport {
    return new TlsTransport(SCHEME, byCredentials(credentials), this.#options);
  }
}
