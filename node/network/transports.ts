/** The transport of a node, and the relay that its database may add. */
import type {
  Address,
  Connection,
  ConnectOptions,
  Transport,
} from "@devts/transport";

/** A second transport, through a database that all nodes use. */
export interface Relay {
  readonly transport: Transport;
  /** The address to listen on. */
  readonly address: Address;
  /**
   * Resolves to the address of a node on the relay, or to `null` if it has none. With this
   * method, the node prefers the relay, and announces its own address. Without it, the node only accepts connections,
   * and dials those who announce one.
   */
  readonly find?: ((id: string) => Promise<Address | null>) | undefined;
}

/** Chooses the transport of each dial. */
export class Transports {
  readonly #main: Transport;
  #relay: Relay | null = null;

  constructor(main: Transport) {
    this.#main = main;
  }

  get schemes(): readonly string[] {
    return [...this.#main.schemes, ...this.#relay?.transport.schemes ?? []];
  }

  /** `true` if a dial may reach a node elsewhere than at the address. */
  get reroutes(): boolean {
    return this.#relay?.find !== undefined;
  }

  /** Returns true for an address of the relay. */
  isRelayed(address: Address): boolean {
    const [scheme = ""] = address.split(":", 1);
    return this.#relay?.transport.schemes.includes(scheme) === true;
  }

  add(relay: Relay): void {
    this.#relay = relay;
  }

  connect(address: Address, options?: ConnectOptions): Promise<Connection> {
    const relay = this.#relay;
    if (relay && this.isRelayed(address)) {
      return relay.transport.connect(address, options);
    }
    const id = options?.expect;
    if (!relay?.find || id === undefined) {
      return this.#main.connect(address, options);
    }
    return relay.find(id).then((found) =>
      found === null
        ? this.#main.connect(address, options)
        : relay.transport.connect(found, options)
    );
  }
}
