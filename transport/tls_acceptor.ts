/** A TLS listener that can change its certificate, and that survives stalled handshakes. */
import type { Acceptor } from "./accept.ts";
import type { TlsListening, TlsListenOptions } from "./closable_tls.ts";
import { type Encryption, ownCertificate } from "./encryption.ts";
import type { TlsAccepted } from "./socket_types.ts";
import { connectionError } from "./sockets.ts";
import type { Address } from "./types.ts";

/** Time after which a handshake counts as stalled, in ms. */
const GRACE = 500;
/**
 * Delay before listening again on a port that the previous listener has just left, in ms.
 * It doubles up to the maximum.
 */
const MIN_PAUSE = 1;
const MAX_PAUSE = 1_000;

/** Certificate and key of a listener. */
type ServerCertificate = ReturnType<typeof ownCertificate>;

/**
 * A TLS listener that can change its certificate. The runtime's listener cannot, so this
 * one replaces it by another listener on the same port.
 */
export class TlsAcceptor implements Acceptor<TlsAccepted> {
  readonly #address: Address;
  readonly #encryption: Encryption;
  readonly #hostname: string;
  #port = 0;
  #certificate: ServerCertificate | undefined;
  #listener: TlsListening | undefined;
  /**
   * Number of abandoned handshakes with the runtime's TLS, whose sockets stay open, and
   * number of running ones.
   */
  #abandoned = 0;
  #running = 0;
  #handshakeOver = (): void => {};
  /** `true` once this listener uses `node:tls`, which can close such sockets. */
  #isClosable = typeof Deno === "undefined";
  #changes: Disposable | undefined;
  /** Resolves once no change of the certificate is running. Never rejects. */
  #changed: Promise<void> = Promise.resolve();
  #closed = false;

  constructor(address: Address, encryption: Encryption, hostname: string) {
    this.#address = address;
    this.#encryption = encryption;
    this.#hostname = hostname;
  }

  /** Starts to listen. Resolves to the port. */
  async start(port: number): Promise<number> {
    const certificate = await this.#ownCertificate();
    try {
      const options = this.#options(port, certificate);
      this.#listener = this.#isClosable
        ? await this.#listenClosable(options)
        : listenTls(options);
    } catch (error) {
      throw connectionError("listen on", this.#address, error);
    }
    this.#certificate = certificate;
    this.#port = this.#listener.port;
    this.#changes = this.#encryption.onChange(() => this.#changeInTurn());
    return this.#port;
  }

  /**
   * Counts a handshake that begins. The caller reports its end with the result.
   *
   * Deno cannot close the socket of an abandoned handshake, so that a client that stalls
   * again and again could use up all sockets. If too many handshakes are abandoned or do
   * not end, the listener continues with `node:tls`, which closes them but receives data
   * more slowly. From then on, the handshakes that each host abandons are limited. Other
   * runtimes always use `node:tls`, with the same limits.
   */
  beginHandshake(conn: TlsAccepted): (isAbandoned: boolean) => void {
    const { hostname } = conn.remoteAddr;
    const { stalls } = this.#encryption;
    if (conn.isClosable) {
      return (isAbandoned) => {
        if (!isAbandoned) return;
        if (!this.#hasRoom(0)) return this.#listener?.abandoned?.(hostname);
        this.#abandoned++;
        stalls.met("handshakes");
      };
    }
    this.#running++;
    return (isAbandoned) => {
      this.#running--;
      if (isAbandoned) {
        this.#abandoned++;
        stalls.met("handshakes");
        if (!this.#hasRoom(0)) this.#switchToClosable();
      }
      this.#handshakeOver();
    };
  }

  async accept(): Promise<TlsAccepted> {
    for (;;) {
      await this.#changed;
      const listener = this.#listener;
      if (listener === undefined) throw new Error("The listener is closed");
      if (!this.#isClosable && !this.#hasRoom(this.#running)) {
        await this.#untilHandshakeOver();
        continue;
      }
      try {
        return await listener.accept();
      } catch (error) {
        if (listener === this.#listener) throw error;
      }
    }
  }

  close(): void {
    this.#closed = true;
    this.#changes?.[Symbol.dispose]();
    this.#listener?.close();
    this.#listener = undefined;
    this.#handshakeOver();
  }

  /** Returns true if one more handshake may begin beside `running` ones. */
  #hasRoom(running: number): boolean {
    return this.#abandoned + running < this.#encryption.stalls.handshakes;
  }

  /** Waits for the end of a handshake. If none ends in time, all count as stalled. */
  async #untilHandshakeOver(): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#handshakeOver = resolve;
    const timer = setTimeout(() => this.#switchToClosable(), GRACE);
    await promise;
    clearTimeout(timer);
  }

  #switchToClosable(): void {
    if (this.#isClosable) return;
    this.#isClosable = true;
    this.#abandoned = Math.max(
      this.#abandoned,
      this.#encryption.stalls.handshakes,
    );
    this.#changed = this.#changed.then(() =>
      this.#changeCertificate({ isReplacement: true })
    );
    this.#handshakeOver();
  }

  async #ownCertificate(): Promise<ServerCertificate> {
    try {
      const certificates = await this.#encryption.certificates();
      return ownCertificate(certificates, this.#address);
    } catch (error) {
      if (error instanceof TypeError) throw error;
      throw connectionError("listen on", this.#address, error);
    }
  }

  /**
   * Changes the certificate after earlier changes. Resolves when this is done, or when
   * another process has taken the port.
   */
  #changeInTurn(): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#changed = this.#changed
      .then(() => this.#changeCertificate({ isTaken: resolve }))
      .then(resolve);
    return promise;
  }

  /** Listens with the current certificate. Never rejects. */
  async #changeCertificate(
    { isReplacement = false, isTaken = () => {} }: {
      readonly isReplacement?: boolean;
      /** Called if the port stays in use for long. */
      readonly isTaken?: () => void;
    },
  ): Promise<void> {
    try {
      const next = await this.#ownCertificate();
      const { cert, key } = this.#certificate ?? {};
      const isSame = next.cert === cert && next.key === key;
      if (this.#closed || isSame && !isReplacement) return;
      if (this.#listener?.renew) {
        this.#listener.renew(next);
        this.#certificate = next;
        return;
      }
      // An unusable certificate throws here, while the previous listener still works.
      listenTls(this.#options(0, next)).close();
      this.#listener?.close();
      this.#listener = undefined;
      const listener = await this.#rebind(next, isTaken);
      if (this.#closed) return listener?.close();
      this.#listener = listener;
      this.#certificate = next;
    } catch {
      // Keep the previous listener. The code that changed the certificate reports the
      // error.
      if (isReplacement) this.#isClosable = false;
    }
  }

  /** Listens on the same port again, as soon as the previous listener has left it. */
  async #rebind(
    certificate: ServerCertificate,
    isTaken: () => void,
  ): Promise<TlsListening | undefined> {
    const options = this.#options(this.#port, certificate);
    for (let pause = MIN_PAUSE; !this.#closed; pause *= 2) {
      try {
        if (!this.#isClosable) return listenTls(options);
        return await this.#listenClosable(options);
      } catch {
        // Another process may have taken the port, and may leave it again.
        if (pause > MAX_PAUSE) isTaken();
        await new Promise((resolve) =>
          setTimeout(resolve, Math.min(pause, MAX_PAUSE))
        );
      }
    }
  }

  async #listenClosable(options: TlsListenOptions): Promise<TlsListening> {
    const { listenClosable } = await import("./closable_tls.ts");
    return await listenClosable(options, this.#encryption.stalls);
  }

  #options(port: number, certificate: ServerCertificate): TlsListenOptions {
    const { alpn } = this.#encryption;
    return { hostname: this.#hostname, port, ...certificate, alpn };
  }
}

/** Listens with the runtime's own TLS. */
function listenTls({ alpn, ...options }: TlsListenOptions): TlsListening {
  const listener = Deno.listenTls({ ...options, alpnProtocols: [alpn] });
  return {
    port: listener.addr.port,
    accept: () => listener.accept(),
    close: () => listener.close(),
  };
}
