import type { ObservedMachine } from "../common/observed_machine.ts";
import {
  SimListener,
  SimTransport,
  type TransportHost,
} from "./virtual_transport.ts";
import type {
  VirtualMachine,
  VirtualMachineOptions,
  VirtualTransport,
} from "./virtual_types.ts";
import { WiredHost } from "./virtual_wire.ts";
import type { World } from "./virtual_world.ts";
import type { Clock, NodeId } from "../types.ts";

/** The parts that a machine gives its program. Each start makes them again. */
interface MachineRun {
  readonly clock: Clock;
  readonly random: () => number;
  readonly transport: VirtualTransport;
}

/** A machine for any program. */
export class MachineHost extends WiredHost
  implements VirtualMachine, TransportHost {
  readonly listeners: Map<string, SimListener>;
  readonly #options: VirtualMachineOptions;
  readonly #invariants: {
    readonly name: string;
    readonly check: () => void;
  }[] = [];
  #run: MachineRun;
  #addresses = 0;

  constructor(
    world: World,
    index: number,
    id: NodeId,
    options: VirtualMachineOptions & ObservedMachine,
    listeners: Map<string, SimListener>,
  ) {
    super(world, index, id, options.clock);
    this.listeners = listeners;
    this.#options = options;
    this.onEvent = options.onEvent;
    this.#run = this.#begin();
  }

  get clock(): Clock {
    return this.#run.clock;
  }

  get random(): () => number {
    return this.#run.random;
  }

  get transport(): VirtualTransport {
    return this.#run.transport;
  }

  /** Starts its program. */
  start(): void {
    this.call(() => this.#options.start?.(this), "start");
  }

  restart(): void {
    if (this.running) {
      throw new TypeError(`Cannot restart machine "${this.id}": it is running`);
    }
    this.world.note(`restart ${this.id}`);
    this.#unlisten();
    this.#run = this.#begin();
    this.world.release();
    this.start();
  }

  always(name: string, check: () => void): void {
    this.#invariants.push({ name, check });
  }

  check(): void {
    for (const { name, check } of this.#invariants) {
      this.world.assert(name, this.id, check);
    }
  }

  listen(address: string | null): SimListener {
    const { listeners } = this;
    const own = address ?? this.freshAddress();
    if (listeners.has(own)) {
      throw this.error(`Cannot listen on "${own}": the address is in use`);
    }
    const listener = new SimListener(this, own);
    listeners.set(own, listener);
    return listener;
  }

  freshAddress(): string {
    return `virtual://${this.id}.${this.#addresses++}`;
  }

  error(message: string, options?: ErrorOptions): Error {
    const { connectionError = Error } = this.#options;
    return new connectionError(message, options);
  }

  /**
   * Closes the listeners when the program ends, so that dials are refused. After a power
   * failure they stay, and dials time out.
   */
  protected stopped(): void {
    if (!this.silent) this.#unlisten();
  }

  protected after(): void {
    if (this.#invariants.length > 0) this.world.unchecked.add(this);
  }

  #begin(): MachineRun {
    this.begin();
    return {
      clock: this.makeClock(),
      random: this.makeRandom(),
      transport: new SimTransport(this),
    };
  }

  #unlisten(): void {
    for (const [address, { host }] of this.listeners) {
      if (host === this) this.listeners.delete(address);
    }
  }
}
