/** Helpers for the tests of plugins. */
import {
  type Address,
  type Connection,
  ConnectionError,
  type ConnectOptions,
  type Listener,
  type Transport,
  wrapTransport,
} from "@devts/transport";
import { memory, MemoryNetwork } from "@devts/transport/memory";
import type { PluginClock } from "./types.ts";

/** A clock that only advances when a test calls it. */
export class TestClock implements PluginClock {
  #now = 0;
  readonly #due = new Set<{ readonly at: number; readonly run: () => void }>();

  now(): number {
    return this.#now;
  }

  after(delay: number, callback: () => void): () => void {
    const entry = { at: this.#now + delay, run: callback };
    this.#due.add(entry);
    return () => this.#due.delete(entry);
  }

  /** Advances the time, and calls all callbacks that are due, in order. */
  tick(ms: number): void {
    this.#now += ms;
    const due = [...this.#due].filter(({ at }) => at <= this.#now)
      .sort((a, b) => a.at - b.at);
    for (const entry of due) if (this.#due.delete(entry)) entry.run();
  }
}

/** Waits one turn of the event loop, in which all promises settle that need no time. */
export function turn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

/** Advances the clock in steps of 1 ms. */
export async function pass(clock: TestClock, ms: number): Promise<void> {
  await turn();
  for (let i = 0; i < ms; i++) {
    clock.tick(1);
    await turn();
  }
}

/** Returns the next connection of a listener. */
export async function accept(listener: Listener): Promise<Connection> {
  for await (const connection of listener) return connection;
  throw new Error("The listener is closed");
}

/** Returns both ends of a connection. */
export async function pairOver(
  transport: Transport,
): Promise<[dialled: Connection, accepted: Connection]> {
  await using listener = await transport.listen("memory://pair");
  return await Promise.all([
    transport.connect(listener.address),
    accept(listener),
  ]);
}

/** A network in which every address can be dialled, unless it is set to fail. */
export class FakeNetwork {
  /** Dialled addresses, in order. */
  readonly dialled: Address[] = [];
  /** Addresses that refuse connections. */
  readonly down = new Set<Address>();
  /** Addresses that never answer. */
  readonly silent = new Set<Address>();
  readonly #memory = memory(new MemoryNetwork());
  #listener: Listener | null = null;

  /** A transport that can dial all addresses. */
  readonly transport: Transport = wrapTransport(this.#memory, {
    schemes: ["tcp", "quic"],
    connect: (address, options) => this.#connect(address, options),
    listen: (address) => Promise.reject(new TypeError(address)),
  });

  async #connect(
    address: Address,
    options?: ConnectOptions,
  ): Promise<Connection> {
    this.dialled.push(address);
    if (this.silent.has(address)) {
      const signal = options?.signal;
      await new Promise((_, reject) =>
        signal?.addEventListener("abort", () => reject(signal.reason))
      );
    }
    if (this.down.has(address)) {
      throw new ConnectionError(`Cannot connect to "${address}": it is down`);
    }
    this.#listener ??= await this.#memory.listen("memory://all");
    return await this.#memory.connect("memory://all");
  }

  /** Closes all connections. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#listener?.close();
  }
}
