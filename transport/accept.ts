import { AcceptBackoff } from "./accept_backoff.ts";
import { DescriptorReserve } from "./descriptor_reserve.ts";
import type { Address, Connection, Listener } from "./types.ts";

/** The part of `Deno.Listener` that is used here. */
export interface Acceptor<T> {
  accept(): Promise<T>;
  close(): void;
}

/**
 * Wraps a listener of the runtime. It accepts a connection only when the caller asks
 * for the next one, so that the others wait in the system's bounded backlog.
 *
 * If the process runs out of descriptors, the listener then keeps some free for dialling.
 *
 * @param open Creates the connection of an accepted socket, or throws to refuse it. It calls
 * `ended` once the socket is closed.
 */
export function acceptFrom<T>(
  acceptor: Acceptor<T>,
  address: Address,
  open: (accepted: T, ended: () => void) => Connection,
): Listener {
  return new AcceptingListener(acceptor, address, open);
}

class AcceptingListener<T> implements Listener {
  readonly address: Address;
  readonly #acceptor: Acceptor<T>;
  readonly #open: (accepted: T, ended: () => void) => Connection;
  #closed = false;
  readonly #reserve = new DescriptorReserve();
  readonly #pause = new AcceptBackoff();

  constructor(
    acceptor: Acceptor<T>,
    address: Address,
    open: (accepted: T, ended: () => void) => Connection,
  ) {
    this.address = address;
    this.#acceptor = acceptor;
    this.#open = open;
  }

  close(): Promise<void> {
    if (!this.#closed) {
      this.#closed = true;
      this.#acceptor.close();
      this.#pause.end();
    }
    return Promise.resolve();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Connection> {
    while (!this.#closed) {
      if (this.#reserve.isFull(performance.now())) {
        await this.#pause.begin();
        continue;
      }
      try {
        yield this.#hold(await this.#acceptor.accept());
      } catch (error) {
        // No descriptor is left, or the client left before it was accepted.
        this.#reserve.failed(error, performance.now());
        if (!this.#closed) await this.#pause.begin();
      }
    }
  }

  #hold(accepted: T): Connection {
    const release = this.#reserve.hold();
    try {
      return this.#open(accepted, () => {
        release();
        this.#pause.end();
      });
    } catch (error) {
      release();
      throw error;
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
