/** TLS over a stream of the relay, with the certificates that a node uses on TCP. */
import { X509Certificate } from "node:crypto";
import { Duplex } from "node:stream";
import { setImmediate } from "node:timers";
import { connect, createSecureContext, TLSSocket } from "node:tls";
import { Condition, propertiesOf } from "@devts/node/internal";
import type { ByteStream, Credentials } from "@devts/transport";
import { Chunks } from "./chunks.ts";

const ALPN = "devts/1";
const MIN_VERSION = "TLSv1.3";
/** Maximum number of bytes that are decrypted ahead of the reader. */
const PIECE = 65_536;

/** Failures of a handshake by the code of OpenSSL, in the words of the other transports. */
const FAILURES: readonly (readonly [codes: RegExp, words: string])[] = [
  [/ALTNAME/, "invalid peer certificate: not valid for name"],
  [/CERT_(?:HAS_EXPIRED|NOT_YET_VALID)/, "invalid peer certificate: Expired"],
  [/CERT|SIGNATURE|INVALID_CA/, "invalid peer certificate: UnknownIssuer"],
  [/WRONG_VERSION|PACKET_LENGTH|UNEXPECTED_MESSAGE/, "it does not encrypt"],
];

/** Encrypts a stream that this end has dialled. Resolves after the handshake. */
export async function dialTls(
  plain: ByteStream,
  credentials: Credentials,
  serverName: string,
): Promise<ByteStream> {
  const { caCerts } = await credentials.current();
  const stream = new TlsStream(plain, "secureConnect", (socket) =>
    connect({
      socket,
      servername: serverName,
      ALPNProtocols: [credentials.alpn ?? ALPN],
      // Neither the authorities of the runtime nor NODE_TLS_REJECT_UNAUTHORIZED count.
      secureContext: createSecureContext({
        ca: [...caCerts],
        minVersion: MIN_VERSION,
      }),
      rejectUnauthorized: true,
      checkServerIdentity: (_, { raw }) =>
        new X509Certificate(raw).checkHost(serverName) ? undefined : Object
          .assign(new Error(`it is not "${serverName}"`), { code: "ALTNAME" }),
    }));
  return await stream.secured();
}

/** Encrypts a stream that this end has accepted. Reads and writes wait for the handshake. */
export function acceptTls(
  plain: ByteStream,
  credentials: Credentials,
): ByteStream {
  let open: TlsStream | undefined;
  const secure = async (): Promise<TlsStream> => {
    const { cert, key } = await credentials.current();
    return open = await new TlsStream(
      plain,
      "secure",
      (socket) =>
        new TLSSocket(socket, {
          isServer: true,
          ALPNProtocols: [credentials.alpn ?? ALPN],
          secureContext: createSecureContext({
            cert,
            key,
            minVersion: MIN_VERSION,
          }),
        }),
    ).secured();
  };
  const secured = secure();
  secured.catch(() => {}); // `read` reports it
  return {
    read: async (buffer) => (await secured).read(buffer),
    write: async (bytes) => (await secured).write(bytes),
    close: (reason) =>
      open?.close(reason) ?? plain.close(reason ?? new Error("No handshake")),
  };
}

/** Reads the stream below only on demand, as `node:tls` applies no back-pressure in all runtimes. */
class TlsStream implements ByteStream {
  readonly #plain: ByteStream;
  readonly #sealed: Duplex;
  readonly #tls: TLSSocket;
  readonly #changed = new Condition(new AbortController().signal);
  readonly #decrypted = new Chunks();
  readonly #piece = new Uint8Array(PIECE);
  #isSecure = false;
  #isPulling = false;
  /** Number of encrypted pieces that the stream below has not taken yet. */
  #writes = 0;
  /** Why nothing more arrives; `null` for the end of the stream. */
  #end: unknown;
  /** Why nothing more is sent. What has arrived can still be read. */
  #writeError: unknown;

  constructor(
    plain: ByteStream,
    event: "secure" | "secureConnect",
    wrap: (socket: Duplex) => TLSSocket,
  ) {
    this.#plain = plain;
    this.#sealed = new Duplex({
      allowHalfOpen: true,
      read() {},
      write: (bytes: Uint8Array, _, done) =>
        void this.#forward(bytes).then(() => done()),
    });
    const fail = (error: Error): void => this.#fail(explained(error));
    this.#sealed.on("error", fail);
    const tls = this.#tls = wrap(this.#sealed);
    tls.allowHalfOpen = true;
    // Damaged data causes only the second event.
    tls.on("error", fail).on("_tlsError", fail);
    tls.on(event, () => this.#note(() => this.#isSecure = true));
    tls.on(
      "data",
      (bytes: Uint8Array) => this.#note(() => this.#decrypted.push(bytes)),
    );
    tls.on("end", () => this.#note(() => this.#stopReading(null)));
  }

  /** Resolves after the handshake. If it fails, the caller closes the stream below. */
  async secured(): Promise<this> {
    await this.#pullUntil(() => this.#isSecure);
    if (this.#isSecure) return this;
    this.#tls.destroy();
    throw this.#end ?? new Error("it has closed in the TLS handshake");
  }

  async read(buffer: Uint8Array): Promise<number | null> {
    await this.#pullUntil(() => this.#decrypted.size > 0);
    if (this.#decrypted.size > 0) return this.#decrypted.moveTo(buffer);
    if (this.#end === null) return null;
    throw this.#end;
  }

  async write(bytes: Uint8Array): Promise<number> {
    const piece = bytes.subarray(0, 4 * PIECE);
    let isEncrypted = false;
    if (!this.#writeError) {
      this.#tls.write(piece, () => this.#note(() => isEncrypted = true));
    }
    await this.#changed.until(() =>
      isEncrypted && this.#writes === 0 || this.#writeError !== undefined
    );
    if (this.#writeError) throw this.#writeError;
    return piece.length;
  }

  /** Sends no `close_notify`: the last frame is the goodbye. */
  async close(reason?: Error): Promise<void> {
    const closed = this.#plain.close(reason);
    this.#fail(reason ?? new Error("this end has closed it"));
    this.#tls.destroy();
    await closed;
  }

  async #forward(bytes: Uint8Array): Promise<void> {
    this.#writes++;
    try {
      for (let at = 0; at < bytes.length;) {
        at += await this.#plain.write(bytes.subarray(at));
      }
    } catch (error) {
      this.#writeError ??= error;
    }
    this.#note(() => this.#writes--);
  }

  async #pullUntil(isMet: () => boolean): Promise<void> {
    while (!isMet() && this.#end === undefined) {
      if (!this.#isPulling) this.#pull();
      await this.#changed.next();
    }
  }

  async #pull(): Promise<void> {
    this.#isPulling = true;
    let end: unknown = null;
    try {
      const length = await this.#plain.read(this.#piece);
      if (length !== null) {
        this.#sealed.push(this.#piece.slice(0, length));
        return this.#note(() => this.#isPulling = false);
      }
    } catch (error) {
      end = error;
    }
    // In this turn, `node:tls` decrypts what has arrived before.
    setImmediate(() => this.#note(() => this.#stopReading(end)));
  }

  #stopReading(end: unknown): void {
    if (this.#end === undefined) this.#end = end;
  }

  #fail(error: Error): void {
    this.#writeError ??= error;
    this.#note(() => this.#stopReading(error));
  }

  #note(change: () => void): void {
    change();
    this.#changed.notify();
  }
}

function explained(cause: Error): Error {
  const code = String(propertiesOf(cause).code);
  const words = FAILURES.find(([codes]) => codes.test(code))?.[1];
  return words === undefined ? cause : new Error(words, { cause });
}
