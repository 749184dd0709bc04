import type { Address } from "@devts/transport";
import { scopeOf, scopeOfRemote, withHost } from "./address.ts";

/** Maximum number of addresses that a node announces. */
export const MAX_ADDRESSES = 8;
/** Maximum number of own IP addresses that are kept; the oldest is dropped. */
const MAX_IPS = 4;

/**
 * The addresses at which other nodes can dial this one. A listener on all interfaces
 * (`0.0.0.0`, `[::]`) has no such address, and a container learns its IP address only when it
 * starts. So the IP address of this end of each link takes its place. If a transport does not
 * know that address, as with QUIC, the other end reports it.
 */
export class OwnAddresses {
  readonly #advertised: readonly Address[];
  #listening: readonly Address[] = [];
  /** Own IP addresses with links, the latest one last. */
  #ips: readonly string[] = [];

  /** `advertised` addresses, if there are any, are the only ones that are announced. */
  constructor(advertised: readonly Address[]) {
    this.#advertised = advertised;
  }

  /** Replaces the addresses on which the node listens. */
  listen(addresses: readonly Address[]): void {
    this.#listening = addresses;
  }

  /** Learns an own IP address from the own end of a link. */
  learn(local: Address | undefined): void {
    const ip = ipOf(local);
    if (ip === null || this.#ips.includes(ip)) return;
    this.#ips = [...this.#ips, ip].slice(-MAX_IPS);
  }

  /** Learns an own IP address from the node at `remote`. Only a listener of the same transport makes it credible. */
  learnSeen(remote: Address, ip: string): void {
    const scheme = remote.slice(0, remote.indexOf(":") + 1);
    const listener = this.#listening.find((one) =>
      one.startsWith(scheme) && isWildcard(one)
    );
    if (listener && /^[\da-f.:]{3,45}$/i.test(ip)) {
      this.learn(withHost(listener, ip));
    }
  }

  /** Returns the addresses to announce; `local` is the own end of the present connection. */
  announced(local?: Address): readonly Address[] {
    if (this.#advertised.length > 0) return this.#advertised;
    const ip = ipOf(local);
    const ips = ip === null ? this.#ips : [...new Set([...this.#ips, ip])];
    return reachableAt(this.#listening, ips).slice(0, MAX_ADDRESSES);
  }

  /** Returns the addresses to publish before there is a link. `ips` returns those of this machine. */
  at(ips: () => readonly string[]): readonly Address[] {
    if (this.#advertised.length > 0) return this.#advertised;
    const own = this.#listening.some(isWildcard) ? ips() : [];
    return reachableAt(this.#listening, own).slice(0, MAX_ADDRESSES);
  }

  /** Returns addresses with the known IP addresses in place of all interfaces. */
  reachableAt(listening: readonly Address[]): readonly Address[] {
    return reachableAt(listening, this.#ips);
  }

  /** Returns a listener that no other node can dial, as far as this one knows, and the remedy. */
  get hidden(): { address: Address; remedy: string } | undefined {
    if (this.#advertised.length > 0) return undefined;
    const address = this.#listening.find((address) =>
      isWildcard(address) && reachableAt([address], this.#ips).length === 0
    );
    if (address === undefined) return undefined;
    const remedy = this.#ips.length === 0
      ? "this node does not know its own IP address; pass `advertise` with an address that they can dial"
      : `it accepts IPv4 alone, and the links of this node use IPv6; listen on ${
        withHost(address, "::")
      }, which accepts both`;
    return { address, remedy };
  }
}

function reachableAt(
  listening: readonly Address[],
  ips: readonly string[],
): Address[] {
  const addresses = listening.flatMap((address) =>
    isWildcard(address)
      ? ips.filter((ip) => address.includes("[") || !ip.includes(":"))
        .map((ip) => withHost(address, ip))
      : address
  );
  return [...new Set(addresses)];
}

function isWildcard(address: Address): boolean {
  return scopeOf(address) === "wildcard";
}

/** Returns the IP address of one end of a connection, if others can dial it. */
export function ipOf(local: Address | undefined): string | null {
  const host =
    /^[a-z][a-z0-9+.-]*:\/\/(?:\[([^\]]+)\]|(\d+(?:\.\d+){3}))(?::|$)/i
      .exec(local ?? "");
  const ip = (host?.[1] ?? host?.[2] ?? "").replace(/^::ffff:(?=[\d.]+$)/i, "");
  // A link-local address means another host on each link.
  const isUnusable = ip === "" || /^fe[89ab]/i.test(ip) ||
    scopeOfRemote(local ?? "") === "wildcard";
  return isUnusable ? null : ip;
}
