/** Follows the IP addresses of this machine, which can change, as with DHCP or a VPN. */
import { networkInterfaces } from "node:os";
import { type BackendContext, warnOnce } from "@devts/node/internal";

/** Minimum time between two reads, in ms. With many interfaces, a read blocks for some milliseconds. */
const INTERVAL = 5_000;
/** Number of addresses that other servers dial. */
const DIALLED = 4;
const LOCAL = /^(?:fe[89ab]|169\.254\.|127\.|::1$)/i;

type Context = Pick<BackendContext, "clock" | "logger">;
type Read = () => NodeJS.Dict<
  readonly { address: string; internal: boolean }[]
>;

interface Ip {
  readonly device: string;
  readonly address: string;
  readonly isV6: boolean;
}

/**
 * Keeps the addresses in their order, as other servers dial only the first ones. A new address takes the place of one
 * that its interface has lost, and otherwise comes last.
 */
export class MachineIps {
  readonly #context: Context;
  readonly #read: Read;
  /** The addresses in their order. Among the first ones, a lost address reserves its place. */
  #places: Ip[] = [];
  #current: readonly string[] = [];
  #readAt = -Infinity;

  constructor(context: Context, read: Read = networkInterfaces) {
    this.#context = context;
    this.#read = read;
  }

  /** Returns the addresses, or loopback if there are none. */
  get(): readonly string[] {
    const now = this.#context.clock.now();
    if (now - this.#readAt >= INTERVAL) {
      this.#readAt = now;
      try {
        this.#update();
      } catch (error) {
        warnOnce(
          this.#context,
          "ips",
          `cannot find the addresses of this machine: ${error}. Pass \`advertise\`, or servers on other hosts cannot dial this one`,
        );
      }
    }
    return this.#current.length > 0 ? this.#current : ["127.0.0.1"];
  }

  #update(): void {
    const found = Object.entries(this.#read()).flatMap(([device, list = []]) =>
      list.filter(({ address, internal }) => !internal && !LOCAL.test(address))
        .map(({ address }) => ({
          device,
          address,
          isV6: address.includes(":"),
        }))
    ).sort((a, b) => Number(a.isV6) - Number(b.isV6));
    const addresses = new Set(found.map(({ address }) => address));
    const exists = (ip: Ip): boolean => addresses.has(ip.address);
    const places = this.#places.filter((ip, at) => at < DIALLED || exists(ip));
    const placed = new Set(places.map(({ address }) => address));
    for (const ip of found.filter(({ address }) => !placed.has(address))) {
      const vacant = places.findIndex((old) =>
        !exists(old) && old.device === ip.device && old.isV6 === ip.isV6
      );
      places[vacant < 0 ? places.length : vacant] = ip;
    }
    this.#places = places;
    this.#current = places.filter(exists).map(({ address }) => address);
  }
}
