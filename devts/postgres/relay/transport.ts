/**
 * The relay as a transport. Its addresses are `pg-relay://INBOX`, with `/PORT` for other ports than 1. To listen,
 * the inbox is `self`, and port 0 chooses a free one.
 */
import { Condition, reasonOf } from "@devts/node/internal";
import {
  type Address,
  type ByteStream,
  type Connection,
  ConnectionError,
  type ConnectOptions,
  type Credentials,
  frame,
  type Listener,
  type SecurableTransport,
  type Transport,
  wrapConnection,
} from "@devts/transport";
import type { Inbox } from "./inbox.ts";
import type { RelayStore } from "./store.ts";
import type { RelayStream } from "./stream.ts";
import type { Port } from "./streams.ts";

const SCHEME = "pg-relay";
const FORM = /^pg-relay:\/\/(self|[0-9a-f]{16})(?:\/(\d{1,9}))?$/;
const DEFAULT_PORT = 1;
/** Maximum number of streams that wait for the user of a listener. */
const BACKLOG = 64;

/** Returns the address of a port of an inbox. */
export function relayAddress(inbox: string, port = DEFAULT_PORT): Address {
  return `${SCHEME}://${inbox}${port === DEFAULT_PORT ? "" : `/${port}`}`;
}

/** The parts of a {@linkcode RelayTransport}. */
export interface RelayTransportOptions {
  readonly inbox: Inbox;
  readonly store: Pick<RelayStore, "name" | "failure">;
  /** Maximum length of a message, in bytes. */
  readonly maxMessage?: number | undefined;
  readonly credentials?: Credentials;
}

/** Connections through the database. */
export class RelayTransport implements SecurableTransport {
  readonly schemes: readonly string[] = [SCHEME];
  readonly securable: readonly string[] = [SCHEME];
  readonly #options: RelayTransportOptions;

  constructor(options: RelayTransportOptions) {
    this.#options = options;
  }

  secure(credentials: Credentials): Transport {
    return new RelayTransport({ ...this.#options, credentials });
  }

  async connect(
    address: Address,
    { signal, expect, serverName }: ConnectOptions = {},
  ): Promise<Connection> {
    const { inbox, credentials, store } = this.#options;
    const { name, port } = this.#parse(address, "connect to");
    signal?.throwIfAborted();
    const release = await inbox.use();
    const stream = inbox.dial(name, port);
    const abort = (): void => stream.break(new Error("the dial was given up"));
    signal?.addEventListener("abort", abort);
    try {
      signal?.throwIfAborted();
      await stream.opened();
      const secured = credentials
        ? await (await import("./tls.ts")).dialTls(
          stream,
          credentials,
          serverName ?? credentials.serverName(expect),
        )
        : stream;
      signal?.throwIfAborted();
      return this.#frame(secured, address, release);
    } catch (cause) {
      abort();
      const why = store.failure ?? reasonOf(cause);
      await release();
      signal?.throwIfAborted();
      throw new ConnectionError(`Cannot connect to "${address}": ${why}`, {
        cause,
      });
    } finally {
      signal?.removeEventListener("abort", abort);
    }
  }

  async listen(wanted: Address): Promise<Listener> {
    const { inbox, store } = this.#options;
    const { ports } = inbox.streams;
    let { name, port } = this.#parse(wanted, "listen on");
    if (port === 0) { for (port = DEFAULT_PORT; ports.has(port);) port++; }
    if (name !== store.name || ports.has(port)) {
      throw new ConnectionError(`Cannot listen on "${wanted}": it is in use`);
    }
    const backlog = new Backlog();
    ports.set(port, backlog);
    const release = await inbox.use();
    await inbox.registered();
    const close = async (): Promise<void> => {
      if (ports.get(port) === backlog) ports.delete(port);
      backlog.close();
      await release();
    };
    return {
      address: relayAddress(name, port),
      close,
      [Symbol.asyncDispose]: close,
      [Symbol.asyncIterator]: () => this.#accept(backlog),
    };
  }

  async *#accept(backlog: Backlog): AsyncGenerator<Connection> {
    const { inbox, credentials } = this.#options;
    while (await backlog.hasNext()) {
      const tls = credentials && await import("./tls.ts");
      const stream = backlog.take();
      if (!stream) continue;
      const release = await inbox.use();
      yield this.#frame(
        credentials && tls ? tls.acceptTls(stream, credentials) : stream,
        relayAddress(stream.id.peer),
        release,
      );
    }
  }

  #frame(
    stream: ByteStream,
    remote: Address,
    release: () => Promise<void>,
  ): Connection {
    const { maxMessage, credentials } = this.#options;
    const framed = frame({
      read: (buffer) => stream.read(buffer),
      write: (bytes) => stream.write(bytes),
      async close(reason) {
        await stream.close(reason);
        await release();
      },
    }, {
      remote,
      carrier: credentials ? `${SCHEME}+tls` : SCHEME,
      // TLS protects the goodbye, but not the segment `end`.
      goodbye: true,
      ...maxMessage && { maxMessage },
    });
    return wrapConnection(framed, {
      // After its time limit, a framed connection does not wait for the stream.
      close: (reason) => framed.close(reason).then(release),
    });
  }

  #parse(address: Address, action: string): { name: string; port: number } {
    const [, name, port = DEFAULT_PORT] = FORM.exec(address) ?? [];
    if (name === undefined) {
      throw new TypeError(
        `Cannot ${action} "${address}": the form is "${SCHEME}://INBOX"`,
      );
    }
    const { store } = this.#options;
    return { name: name === "self" ? store.name : name, port: Number(port) };
  }
}

/** The streams that a listener has accepted, and its user has not taken yet. */
class Backlog implements Port {
  readonly #streams: RelayStream[] = [];
  readonly #end = new AbortController();
  readonly #changed = new Condition(this.#end.signal);

  get hasRoom(): boolean {
    return this.#streams.length < BACKLOG;
  }

  accept(stream: RelayStream): void {
    this.#streams.push(stream);
    this.#changed.notify();
  }

  /** Waits for a stream. Resolves to false once the listener is closed. */
  async hasNext(): Promise<boolean> {
    await this.#changed.until(() => this.#streams.length > 0);
    return this.#streams.length > 0;
  }

  take(): RelayStream | undefined {
    return this.#streams.shift();
  }

  close(): void {
    this.#end.abort();
    for (const stream of this.#streams.splice(0)) {
      stream.break(new Error("the listener is closed"));
    }
  }
}
