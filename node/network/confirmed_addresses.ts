import type { Address } from "@devts/transport";
import type { NodeId, Peer } from "@devts/routing";
import { setBounded } from "../common/bounded.ts";
import { sourceOf } from "./address.ts";

/** Maximum number of nodes that are remembered. The one confirmed longest ago is evicted. */
const MAX_NODES = 4_096;
/** Maximum number of addresses that are remembered of one node. */
const MAX_ADDRESSES = 8;

/** Options of {@linkcode ConfirmedAddresses}. */
export interface ConfirmedAddressesOptions {
  /** Returns the other end of the link to a node, or `null` if there is none. */
  remote(id: NodeId): Address | null;
  /**
   * Dials an address, and returns why the node does not answer there: `null` if it does, an
   * empty string if that is unknown.
   */
  fault(address: Address, id: NodeId): Promise<string | null>;
  /** Reports a node that answers at none of its addresses, with the last one and the reason. */
  misplaced(id: NodeId, address: Address, reason: string): void;
  /** Returns those of a node's addresses that this node would dial. */
  dialable(addresses: readonly Address[]): readonly Address[];
}

/**
 * Addresses at which a node has really answered. A node may announce a wrong address, or one
 * chosen to make the whole cluster dial somebody else. So members pass on an address only if
 * it has the host that the links of the node come from, or if the node has answered there.
 * Each other address is dialled once to find out.
 */
export class ConfirmedAddresses {
  readonly #options: ConfirmedAddressesOptions;
  // Other nodes choose their ids, so the keys are prefixed.
  readonly #nodes = new Map<string, Set<Address>>();
  /** Nodes whose addresses are being checked, with the announcement to check next. */
  readonly #checking = new Map<string, Peer | null>();

  constructor(options: ConfirmedAddressesOptions) {
    this.#options = options;
  }

  /** Records that a node has answered at an address. */
  add(id: NodeId, address: Address): void {
    const key = `n:${id}`;
    const confirmed = this.#nodes.get(key) ?? new Set();
    if (confirmed.size < MAX_ADDRESSES) confirmed.add(address);
    setBounded(this.#nodes, key, confirmed, MAX_NODES);
  }

  /** Returns true if a node has answered at an address, or has a link from its host. */
  has(id: NodeId, address: Address): boolean {
    if (this.#nodes.get(`n:${id}`)?.has(address)) return true;
    const source = sourceOf(this.#options.remote(id) ?? "");
    return source !== "" && source === sourceOf(address);
  }

  /** Dials the addresses of a linked node that are not confirmed yet. */
  async check(peer: Peer): Promise<void> {
    const key = `n:${peer.id}`;
    if (this.#checking.has(key)) return void this.#checking.set(key, peer);
    for (let next: Peer | null = peer; next !== null;) {
      this.#checking.set(key, null);
      await this.#checkOnce(next);
      const checked = next.addresses.join();
      const later = this.#checking.get(key) ?? null;
      next = later?.addresses.join() === checked ? null : later;
    }
    this.#checking.delete(key);
  }

  async #checkOnce({ id, addresses }: Peer): Promise<void> {
    const { remote, fault, dialable, misplaced } = this.#options;
    const candidates = dialable(addresses);
    const faults: [Address, string][] = [];
    for (const address of candidates) {
      if (remote(id) === null) return;
      const reason = this.has(id, address) ? null : await fault(address, id);
      if (reason === null) this.add(id, address);
      else if (reason !== "") faults.push([address, reason]);
    }
    const last = faults.at(-1);
    if (last && faults.length === candidates.length) misplaced(id, ...last);
  }
}
