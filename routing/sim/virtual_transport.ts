/** Connections between programs on simulated machines. */

import type { Planned } from "./event_heap.ts";
import type {
  VirtualConnection,
  VirtualListener,
  VirtualTransport,
} from "./virtual_types.ts";
import { join, type WiredHost, WireEnd } from "./virtual_wire.ts";

const MIB = 1024 * 1024;
/** Maximum length of a message, in bytes. */
const MAX_MESSAGE = MIB;
/** Number of bytes in flight or unread from which `send` waits. */
const WINDOW = MIB;
/** Bytes added to the length of each message, so that empty ones are limited too. */
const OVERHEAD = 64;
/** Number of read bytes after which the sender gets new credit. */
const CREDIT_STEP = WINDOW / 4;
/** Maximum number of connections that wait to be accepted. */
const BACKLOG = 128;
const DONE: Promise<void> = Promise.resolve();

/** A machine whose program uses a transport. */
export interface TransportHost extends WiredHost {
  /** The listeners of all machines, by address. */
  readonly listeners: Map<string, SimListener>;
  /** Listens on an address, or on an unused one if it is null. */
  listen(address: string | null): SimListener;
  /** Returns an address that was never used. */
  freshAddress(): string;
  /** Returns an error of the class that the program expects. */
  error(message: string, options?: ErrorOptions): Error;
}

/** The transport of a program until its machine crashes. Then its promises stay pending. */
export class SimTransport implements VirtualTransport {
  readonly schemes: readonly string[] = ["virtual"];
  readonly #host: TransportHost;
  readonly #run: number;

  constructor(host: TransportHost) {
    this.#host = host;
    this.#run = host.runs;
  }

  async connect(
    address: string,
    options?: { readonly signal?: AbortSignal },
  ): Promise<VirtualConnection> {
    if (parseName(address) === "0") {
      throw new TypeError(
        `Cannot connect to "${address}": the name 0 can only be listened on`,
      );
    }
    await this.#running();
    options?.signal?.throwIfAborted();
    return await new Dial(this.#host, address, options?.signal).result;
  }

  async listen(address: string): Promise<VirtualListener> {
    const name = parseName(address);
    await this.#running();
    return this.#host.listen(name === "0" ? null : address);
  }

  /** Resolves if the program still runs; otherwise it stays pending. */
  #running(): Promise<void> {
    return this.#host.isRun(this.#run) ? DONE : new Promise(() => {});
  }
}

/** A listener of a machine. */
export class SimListener implements VirtualListener {
  readonly address: string;
  readonly host: TransportHost;
  readonly #waiting: ConnectionEnd[] = [];
  #closed = false;
  #changed: (() => void) | null = null;

  constructor(host: TransportHost, address: string) {
    this.host = host;
    this.address = address;
  }

  /** Queues a new connection. Returns false if too many wait. */
  offer(connection: ConnectionEnd): boolean {
    if (this.#closed || this.#waiting.length >= BACKLOG) return false;
    this.#waiting.push(connection);
    this.#wake();
    return true;
  }

  close(): Promise<void> {
    if (this.#closed) return DONE;
    this.#closed = true;
    this.host.listeners.delete(this.address);
    for (const connection of this.#waiting.splice(0)) connection.reset();
    this.#wake();
    return DONE;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<VirtualConnection> {
    while (!this.#closed) {
      const connection = this.#waiting.shift();
      if (connection !== undefined) {
        yield connection.connection;
        continue;
      }
      await new Promise<void>((resolve) => {
        this.#changed = resolve;
      });
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #wake(): void {
    this.#changed?.();
    this.#changed = null;
  }
}

/** An attempt to open a connection. */
class Dial {
  readonly result: Promise<VirtualConnection>;
  readonly #host: TransportHost;
  readonly #run: number;
  readonly #address: string;
  readonly #signal: AbortSignal | undefined;
  readonly #resolvers = Promise.withResolvers<VirtualConnection>();
  readonly #timeout: Planned;
  #end: ConnectionEnd | null = null;
  #isOver = false;

  constructor(
    host: TransportHost,
    address: string,
    signal: AbortSignal | undefined,
  ) {
    this.result = this.#resolvers.promise;
    this.#host = host;
    this.#run = host.runs;
    this.#address = address;
    this.#signal = signal;
    signal?.addEventListener("abort", this.#abort);
    const { world } = host;
    this.#timeout = host.later(
      world.dialTimeout,
      () => this.#fail(this.#error("timed out")),
      "dial times out",
    );
    const target = host.listeners.get(address)?.host;
    const delay = world.transmissionDelay(
      world.shapeOf(host.id, target?.id ?? ""),
    );
    if (delay < world.dialTimeout) world.plan(delay, () => this.#arrived());
  }

  readonly #abort = (): void => this.#fail(this.#signal?.reason);

  /** Handles the dial at the other machine. */
  #arrived(): void {
    const { world, listeners } = this.#host;
    const listener = listeners.get(this.#address);
    if (this.#isOver || !this.#host.isRun(this.#run)) return;
    if (listener === undefined) return this.#refuse(0);
    const there = listener.host;
    if (this.#host.isPartitionedFrom(there)) return;
    const delay = world.transmissionDelay(
      world.shapeOf(there.id, this.#host.id),
    );
    if (!there.running) return this.#refuse(delay);
    const own = this.#host.freshAddress();
    const end = new ConnectionEnd(this.#host, there, this.#address, () => {
      this.#settle();
      this.#resolvers.resolve(end.connection);
    });
    const other = new ConnectionEnd(there, this.#host, own, () => {});
    join(end, other);
    this.#end = end;
    other.accept();
    there.call(() => {
      if (!listener.offer(other)) other.reset();
    }, "accepts");
  }

  #refuse(delay: number): void {
    this.#host.later(
      delay,
      () =>
        this.#fail(
          Object.assign(this.#error("nobody listens there"), {
            code: "ECONNREFUSED",
          }),
        ),
      "dial refused",
    );
  }

  #error(reason: string): Error {
    return this.#host.error(`Cannot connect to "${this.#address}": ${reason}`);
  }

  #fail(reason: unknown): void {
    if (this.#isOver) return;
    this.#settle();
    this.#end?.reset();
    this.#resolvers.reject(reason);
  }

  #settle(): void {
    this.#isOver = true;
    this.#signal?.removeEventListener("abort", this.#abort);
    this.#host.world.heap.remove(this.#timeout);
  }
}

/** One end of the wire below a connection. */
class ConnectionEnd extends WireEnd {
  readonly connection: SimConnection;
  readonly #opened: () => void;

  constructor(
    host: TransportHost,
    to: TransportHost,
    remote: string,
    opened: () => void,
  ) {
    super(host, to);
    this.connection = new SimConnection(this, host, remote);
    this.#opened = opened;
  }

  protected opened(): void {
    this.#opened();
  }

  protected received(message: Uint8Array): void {
    this.connection.arrived(message);
  }

  protected credited(bytes: number): void {
    this.connection.credited(bytes);
  }

  protected ended(_reason: string, isOrderly: boolean): void {
    this.host.call(() => this.connection.ended(isOrderly), "connection ends");
  }
}

/** One end of a connection, for a program. */
class SimConnection implements VirtualConnection {
  readonly remote: string;
  readonly #end: ConnectionEnd;
  readonly #host: TransportHost;
  #inbox: Uint8Array[] = [];
  /** Index of the next message in `#inbox`. */
  #next = 0;
  /** Number of sent bytes that are in flight or unread. */
  #outstanding = 0;
  /** Number of bytes read since the sender last got credit. */
  #taken = 0;
  #receiving = false;
  /** True once the other end has closed. Arrived messages can still be received. */
  #finished = false;
  /** True once this end has closed without a reason. */
  #closed = false;
  #writerError: Error | null = null;
  #readerError: Error | null = null;
  #arrival: (() => void) | null = null;
  #room: PromiseWithResolvers<void> | null = null;

  constructor(end: ConnectionEnd, host: TransportHost, remote: string) {
    this.#end = end;
    this.#host = host;
    this.remote = remote;
  }

  send(message: Uint8Array): Promise<void> {
    if (this.#writerError !== null) return rejected(this.#writerError);
    if (message.length > MAX_MESSAGE) {
      return rejected(
        new RangeError(
          `Cannot send ${message.length} bytes to "${this.remote}": a message has at most ${MAX_MESSAGE}`,
        ),
      );
    }
    if (!this.#end.open) return new Promise(() => {}); // the machine has crashed
    this.#outstanding += message.length + OVERHEAD;
    this.#end.transmit(message.slice(), "data");
    if (this.#outstanding < WINDOW) return DONE;
    this.#room ??= handledResolvers();
    return this.#room.promise;
  }

  receive(
    options?: { readonly limit?: number },
  ): Promise<Uint8Array | null> {
    const receiving = this.#receive(options?.limit ?? Infinity);
    receiving.catch(() => {});
    return receiving;
  }

  close(reason?: Error): Promise<void> {
    if (this.#closed || this.#readerError !== null) return DONE;
    if (reason === undefined) {
      this.#closed = true;
      this.#writerError ??= this.#error("it is closed");
      this.#inbox = [];
      this.#end.close("closed");
      this.#room?.resolve();
    } else {
      this.#break(
        this.#error(reason.message, { cause: reason }),
      );
      this.#end.reset();
    }
    this.#wake();
    return DONE;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    for (;;) {
      const message = await this.receive();
      if (message === null) return;
      yield message;
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  arrived(message: Uint8Array): void {
    this.#inbox.push(message);
    this.#wake();
  }

  credited(bytes: number): void {
    this.#outstanding -= bytes;
    if (this.#outstanding >= WINDOW) return;
    this.#room?.resolve();
    this.#room = null;
  }

  ended(isOrderly: boolean): void {
    const error = this.#error("the other end has closed it");
    if (isOrderly) {
      this.#finished = true;
      this.#writerError ??= error;
      this.#room?.reject(error);
    } else this.#break(error);
    this.#wake();
  }

  async #receive(limit: number): Promise<Uint8Array | null> {
    if (this.#receiving) {
      throw new TypeError(
        `Cannot receive from "${this.remote}": another receive is pending`,
      );
    }
    this.#receiving = true;
    try {
      for (;;) {
        if (this.#readerError !== null) throw this.#readerError;
        if (this.#closed) return null;
        const message = this.#take(limit);
        if (message !== undefined) return message;
        if (this.#finished) return null;
        await new Promise<void>((resolve) => {
          this.#arrival = resolve;
        });
      }
    } finally {
      this.#receiving = false;
    }
  }

  #take(limit: number): Uint8Array | undefined {
    const message = this.#inbox[this.#next];
    if (message === undefined) return undefined;
    if (message.length > limit) {
      const error = this.#error(`a message has more than ${limit} bytes`);
      this.#break(error);
      this.#end.reset();
      throw error;
    }
    this.#next++;
    if (this.#next === this.#inbox.length) {
      this.#inbox = [];
      this.#next = 0;
    }
    this.#taken += message.length + OVERHEAD;
    if (this.#taken >= CREDIT_STEP && this.#end.open) {
      this.#end.credit(this.#taken);
      this.#taken = 0;
    }
    return message;
  }

  #break(error: Error): void {
    this.#inbox = [];
    this.#next = 0;
    this.#readerError = error;
    this.#writerError = error;
    this.#room?.reject(error);
  }

  #error(reason: string, options?: ErrorOptions): Error {
    return this.#host.error(
      `The connection to "${this.remote}" has ended: ${reason}`,
      options,
    );
  }

  #wake(): void {
    this.#arrival?.();
    this.#arrival = null;
  }
}

/** Returns a promise whose rejection need not be handled. */
function handledResolvers(): PromiseWithResolvers<void> {
  const resolvers = Promise.withResolvers<void>();
  resolvers.promise.catch(() => {});
  return resolvers;
}

function rejected(error: Error): Promise<never> {
  const promise = Promise.reject(error);
  promise.catch(() => {});
  return promise;
}

function parseName(address: string): string {
  const name = /^virtual:\/\/([A-Za-z0-9._-]{1,64})$/.exec(address)?.[1];
  if (name !== undefined) return name;
  throw new TypeError(
    `Cannot parse address "${address}": the form is "virtual://name", with at most 64 letters, digits, ".", "_" and "-"`,
  );
}
