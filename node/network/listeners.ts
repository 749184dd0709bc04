import type {
  Address,
  Connection,
  Listener,
  Transport,
} from "@devts/transport";
import { type AddressScope, plainAddress, scopeOf } from "./address.ts";
import { ClosedError, reasonOf } from "../errors.ts";
import type { Diagnostics } from "../diagnostics.ts";
import { listenFault, type SecurityPolicy } from "./security.ts";
import type { Links } from "./links.ts";

/** The node, as its listeners use it. */
export interface ListenersOwner {
  /** A listener has refused a client. */
  refused(reason: unknown): void;
  /** The node now listens on these addresses, and announces them. */
  listening(addresses: readonly Address[]): void;
}

/** Options of {@linkcode Listeners}. */
export interface ListenersOptions {
  readonly transport: Transport;
  readonly policy: SecurityPolicy;
  readonly diagnostics: Diagnostics;
  /** Creates the error for an address that the security policy forbids. */
  error(message: string): Error;
  readonly links: Links;
}

/** Listens on addresses, and passes on incoming connections. */
export class Listeners {
  readonly #owner: ListenersOwner;
  readonly #options: ListenersOptions;
  readonly #listeners = new Set<Listener>();
  /** Those that the transport of this node has opened, so that no other node is there. */
  readonly #bound = new WeakSet<Listener>();
  /** Those whose addresses are not announced. */
  readonly #hidden = new WeakSet<Listener>();
  readonly #serving = new Set<Promise<void>>();
  #closed = false;

  constructor(owner: ListenersOwner, options: ListenersOptions) {
    this.#owner = owner;
    this.#options = options;
  }

  /** Returns the addresses on which the node listens, without the hidden ones. */
  get addresses(): Address[] {
    return [...this.#listeners].filter((one) => !this.#hidden.has(one))
      .map(({ address }) => address);
  }

  /** Returns those at which only this node answers. */
  get bound(): Address[] {
    return [...this.#listeners].filter((listener) => this.#bound.has(listener))
      .map(({ address }) => address);
  }

  /** Accepts connections on an address or from a listener. */
  async open(
    where: Address | Listener,
    isHidden = false,
  ): Promise<{ address: Address; reach: AddressScope }> {
    // In JavaScript, it may also be `undefined`, from a missing environment variable, or a list.
    const given = typeof where === "object" && where !== null &&
        "address" in where
      ? where
      : null;
    const wanted = given ? given.address : plainAddress(where);
    this.#checkAllowed(wanted);
    const listener = given ?? await this.#options.transport.listen(wanted);
    const { address } = listener;
    try {
      this.#checkAllowed(address);
    } catch (error) {
      await listener.close();
      throw error;
    }
    if (this.#closed) {
      await listener.close();
      throw new ClosedError(
        `Cannot listen on "${wanted}": the node was closed`,
      );
    }
    listener.attach?.({
      authenticates: this.#options.policy.security !== null,
      refused: (reason) => this.#owner.refused(reason),
    });
    this.#listeners.add(listener);
    if (isHidden) this.#hidden.add(listener);
    if (listener !== where) this.#bound.add(listener);
    const serving = this.#serve(listener).finally(() =>
      this.#serving.delete(serving)
    );
    this.#serving.add(serving);
    this.#owner.listening(this.addresses);
    return { address, reach: scopeOf(address) };
  }

  #checkAllowed(address: Address): void {
    const fault = listenFault(address, this.#options.policy);
    if (fault === null) return;
    throw this.#options.error(`Cannot listen on "${address}": ${fault}`);
  }

  /** Closes all listeners. */
  async close(): Promise<void> {
    this.#closed = true;
    await Promise.allSettled(
      [...this.#listeners].map((listener) => listener.close()),
    );
    await Promise.allSettled([...this.#serving]);
  }

  async #serve(listener: Listener): Promise<void> {
    const { diagnostics } = this.#options;
    try {
      for await (const connection of listener) this.#accept(connection);
      if (this.#closed) return;
      diagnostics.warn(`accepting on "${listener.address}" has ended`, {
        address: listener.address,
      });
    } catch (error) {
      const message = `accepting on "${listener.address}" has ended: ${
        reasonOf(error)
      }`;
      diagnostics.fault("listener", error, message, {
        address: listener.address,
        reason: reasonOf(error),
      });
    }
    if (this.#closed) return;
    this.#listeners.delete(listener);
    await listener.close().catch(() => {});
    this.#owner.listening(this.addresses);
  }

  #accept(connection: Connection): void {
    this.#options.links.accept(connection).catch((error) =>
      this.#options.diagnostics.fault(
        "listener",
        error,
        `a connection from "${connection.remote}" failed: ${reasonOf(error)}`,
        { address: connection.remote, reason: reasonOf(error) },
      )
    );
  }
}
