/** The WebSocket of one client, whichever runtime or framework has accepted it. */

/** A WebSocket that dispatches events: one of the runtime, or of the package `ws`. */
export interface ClientSocket {
  /** Type of received bytes; it is set to `arraybuffer`. */
  binaryType: string;
  /** State of the connection; 1 if it is open. */
  readonly readyState: number;
  /** Number of bytes that wait to be sent. */
  readonly bufferedAmount: number;
  /** Sends a message. */
  send(data: Uint8Array<ArrayBuffer>): void;
  /** Closes the connection. */
  close(code?: number, reason?: string): void;
  /** Calls a function with each message. */
  addEventListener(
    type: "message",
    listener: (event: { readonly data: unknown }) => void,
  ): void;
  /** Calls a function when the state of the connection changes. */
  addEventListener(
    type: "open" | "close" | "error",
    listener: () => void,
  ): void;
}

/**
 * A WebSocket whose events go to handlers of the server, as in `Bun.serve` and in Hono's
 * `upgradeWebSocket`. Forward them to the {@linkcode DocumentConnection}.
 */
export interface HandlerSocket {
  /** State of the connection; 1 if it is open. */
  readonly readyState: number;
  /** Sends a message. */
  send(data: Uint8Array<ArrayBuffer>): unknown;
  /** Closes the connection. */
  close(code?: number, reason?: string): void;
}

/** Takes the events of a {@linkcode HandlerSocket}. Other sockets need neither call. */
export interface DocumentConnection {
  /** Handles a message of the client. */
  receive(data: unknown): void;
  /** Reports that the socket has closed. */
  closed(): void;
}

/** Close codes. `y-websocket` reconnects after all but 4400 to 4499. */
export const CloseCode = {
  tryAgain: 1013,
  malformed: 4400,
  deleted: 4410,
  tooLarge: 4413,
  otherProtocol: 4415,
} as const;

/** Receives what a client does. */
export interface ClientListener {
  /** The socket is open. */
  opened(client: Client): void;
  /** `bytes` is `null` for a text message. */
  received(client: Client, bytes: Uint8Array | null): void;
  /** The socket has closed, or is being closed. Is called once. */
  left(client: Client): void;
}

const CONNECTING = 0;
const OPEN = 1;
/** Queued bytes above which a client is disconnected. */
const MAX_QUEUED = 16 * 1_024 ** 2;

/** One client of a document. */
export class Client implements DocumentConnection {
  readonly isReadOnly: boolean;
  /** `true` once it was sent the updates that it lacks. */
  isSynced = false;
  /** `true` once it has sent a message of `y-websocket`. */
  isRecognized = false;
  /** `true` if it was disconnected for a message. Its later ones are ignored. */
  isRefused = false;
  /** Time since its last message, in ms. */
  silence = 0;
  readonly #socket: ClientSocket | HandlerSocket;
  #listener: ClientListener | null = null;
  #isOpen: boolean;
  #farewell: (() => void) | null = null;

  constructor(socket: ClientSocket | HandlerSocket, isReadOnly: boolean) {
    this.#socket = socket;
    this.isReadOnly = isReadOnly;
    this.#isOpen = socket.readyState !== CONNECTING;
    if (!("addEventListener" in socket)) {
      this.#isOpen = true;
      const raw = rawOf(socket);
      if (Reflect.get(raw, "binaryType") === "blob") {
        Reflect.set(raw, "binaryType", "arraybuffer");
      }
      return;
    }
    socket.binaryType = "arraybuffer";
    socket.addEventListener("message", ({ data }) => this.receive(data));
    socket.addEventListener("close", () => this.closed());
    // Without a listener, an error of `ws` would end the process.
    socket.addEventListener("error", () => this.closed());
    // A socket of Deno opens after the response is sent.
    socket.addEventListener("open", () => {
      this.#isOpen = true;
      this.#farewell?.();
      this.#listener?.opened(this);
    });
  }

  /** Number of bytes that wait to be sent. */
  get queued(): number {
    const socket = rawOf(this.#socket);
    const amount: unknown = invoke(socket, "getBufferedAmount") ??
      Reflect.get(socket, "bufferedAmount");
    return typeof amount === "number" ? amount : 0;
  }

  /** Starts to report to a listener. */
  listen(listener: ClientListener): void {
    this.#listener = listener;
    if (this.#isOpen) listener.opened(this);
  }

  receive(data: unknown): void {
    this.silence = 0;
    this.#listener?.received(this, bytesOf(data));
  }

  closed(): void {
    const listener = this.#listener;
    this.#listener = null;
    listener?.left(this);
  }

  /** Sends a message, unless the client has left. */
  send(message: Uint8Array<ArrayBuffer>): void {
    if (!this.#listener || !this.#isOpen) return;
    if (this.#socket.readyState > OPEN) return;
    if (this.queued > MAX_QUEUED) {
      return this.close(CloseCode.tryAgain, "the client receives too slowly");
    }
    try {
      this.#socket.send(message);
    } catch {
      this.close(CloseCode.tryAgain, "a message could not be sent");
    }
  }

  /** Closes the socket. The client has left at once, without waiting for its reply. */
  close(code: number, reason: string): void {
    this.#farewell ??= () => this.#socket.close(code, reason);
    if (this.#isOpen) this.#farewell();
    this.closed();
  }

  /** Closes the socket of a client that no longer answers. */
  terminate(): void {
    this.close(CloseCode.tryAgain, "the client does not answer");
    invoke(rawOf(this.#socket), "terminate");
  }
}

/** Returns the socket that a context of Hono wraps, or else the socket itself. */
function rawOf(socket: object): object {
  const raw: unknown = Reflect.get(socket, "raw");
  return typeof raw === "object" && raw !== null ? raw : socket;
}

/** Calls a method that only some sockets have. */
function invoke(socket: object, name: string): unknown {
  const method: unknown = Reflect.get(socket, name);
  return typeof method === "function" ? method.call(socket) : undefined;
}

function bytesOf(data: unknown): Uint8Array | null {
  if (data instanceof ArrayBuffer) return new Uint8Array(data);
  // A copy: a decoder could read past the end of a view, into a buffer that other sockets share.
  return data instanceof Uint8Array ? new Uint8Array(data) : null;
}
