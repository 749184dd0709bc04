import type { Address, Connection, Transport } from "@devts/transport";
import type { Codec, Introduction } from "@devts/protocol";
import type { Peer } from "@devts/routing";
import { RELEASE } from "../behaviours/releases.ts";
import { quoted } from "../common/options.ts";
import { plainAddress, scopeOf, scopeOfRemote } from "./address.ts";
import { ipOf, MAX_ADDRESSES, OwnAddresses } from "./own_addresses.ts";
import { reasonOf } from "../errors.ts";
import type { Incarnations } from "../types.ts";

/** Maximum size of encoded metadata, in bytes. */
const MAX_META = 512;
// With control characters, invisible formatting, line separators or broken characters, one
// name could look like another in a log.
const PRINTABLE = /^[^\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}\uFFFD]+$/u;
const ID_CHARACTERS = "printable ASCII characters other than spaces";
const NOTHING = new Uint8Array(0);

/** Options of {@linkcode LocalPeer}. */
export interface LocalPeerOptions {
  readonly cluster: string;
  readonly id: string;
  readonly incarnations: Incarnations;
  readonly codec: Codec;
  readonly advertise: readonly Address[];
  readonly transport: Pick<Transport, "schemes" | "check">;
  readonly maxMessage: number;
  readonly meta: unknown;
  /** Digest of the contract, if the node has one. */
  readonly contract?: string | undefined;
}

/** Both ends of a connection. */
type Ends = Pick<Connection, "remote" | "local">;

/** The description that this node announces: id, incarnation, addresses and metadata. */
export class LocalPeer {
  readonly #options: LocalPeerOptions;
  #meta: Uint8Array;
  readonly #addresses: OwnAddresses;
  #peer: Peer;

  /**
   * @throws {TypeError} If a name is malformed, an address cannot be announced, or the
   * metadata cannot be encoded.
   * @throws {RangeError} If the metadata is too long.
   */
  constructor(options: LocalPeerOptions) {
    checkName("cluster", options.cluster, PRINTABLE, "printable characters");
    checkName("id", options.id, /^[\x21-\x7e]+$/, ID_CHARACTERS);
    checkAdvertised(options.advertise, options.transport);
    this.#options = options;
    this.#addresses = new OwnAddresses(options.advertise);
    this.#meta = this.#encode(options.meta);
    this.#peer = this.#describe(options.incarnations.first);
  }

  /** This node as other nodes know it. Another object after each change. */
  get peer(): Peer {
    return this.#peer;
  }

  /**
   * Returns the introduction for a connection. It has loopback addresses only if the other
   * end is on this machine.
   */
  introduction({ remote, local }: Ends): Introduction {
    const { cluster, id, codec, maxMessage, contract } = this.#options;
    const isLocal = scopeOfRemote(remote) === "local";
    const { incarnation } = this.#peer;
    const addresses = this.#addresses.announced(local);
    const seenAt = local === undefined ? ipOf(remote) : null;
    return {
      cluster,
      id,
      incarnation,
      format: codec.name,
      addresses: addresses.filter((address) =>
        isLocal || scopeOfRemote(address) === "network"
      ),
      meta: this.#meta,
      maxMessage,
      release: RELEASE,
      ...(seenAt !== null && { seenAt }),
      ...(contract !== undefined && { contract }),
    };
  }

  /**
   * Replaces the metadata.
   *
   * @throws {TypeError} If it cannot be encoded.
   * @throws {RangeError} If it is too long.
   */
  setMeta(meta: unknown): void {
    this.#meta = this.#encode(meta);
    this.#change();
  }

  /** Sets the addresses on which it listens. Returns true if it announces others now. */
  setListening(addresses: readonly Address[]): boolean {
    this.#addresses.listen(addresses);
    return this.#updateAddresses();
  }

  /** Learns its own IP address from a link. Returns true if it announces others now. */
  linked({ local, remote }: Ends, seenAt = ""): boolean {
    if (local === undefined) this.#addresses.learnSeen(remote, seenAt);
    else this.#addresses.learn(local);
    return this.#updateAddresses();
  }

  /** Returns listening addresses with its IP addresses, if known, in place of all interfaces. */
  reachableAt(listening: readonly Address[]): readonly Address[] {
    return this.#addresses.reachableAt(listening);
  }

  /** Returns the addresses to publish before there is a link. `ips` returns those of this machine. */
  addressesAt(ips: () => readonly string[]): readonly Address[] {
    return this.#addresses.at(ips);
  }

  /** Returns a listener that no other node can dial, as far as this one knows, and the remedy. */
  get hidden(): OwnAddresses["hidden"] {
    return this.#addresses.hidden;
  }

  #updateAddresses(): boolean {
    const next = this.#addresses.announced().join();
    if (next === this.#peer.addresses.join()) return false;
    this.#change();
    return true;
  }

  /**
   * Continues above a higher incarnation under which others know this node, from an earlier
   * run or a forged message. Returns false if that is impossible.
   */
  outrank(known: number): boolean {
    const { incarnation } = this.#peer;
    if (!Number.isSafeInteger(known) || known <= incarnation) return false;
    const next = this.#above(incarnation, known);
    if (next === null || !Number.isSafeInteger(next) || next <= known) {
      return false;
    }
    this.#peer = this.#describe(next);
    return true;
  }

  /** Returns true if two incarnations of a node belong to the same run. */
  isSameRun(one: number, other: number): boolean {
    const [low, high] = one < other ? [one, other] : [other, one];
    if (low === high) return true;
    const { next } = this.#options.incarnations;
    return this.#above(low, high) === next(high);
  }

  /** Returns the next incarnation above a known one, or `null` if that one is impossible. */
  #above(incarnation: number, known: number): number | null {
    try {
      return this.#options.incarnations.above(incarnation, known);
    } catch {
      return null;
    }
  }

  #change(): void {
    this.#peer = this.#describe(
      this.#options.incarnations.next(this.#peer.incarnation),
    );
  }

  #describe(incarnation: number): Peer {
    const meta = this.#meta.length > 0 ? { meta: this.#meta } : {};
    return {
      id: this.#options.id,
      incarnation,
      addresses: this.#addresses.announced(),
      ...meta,
    };
  }

  #encode(meta: unknown): Uint8Array {
    if (meta === undefined) return NOTHING;
    const { codec, id } = this.#options;
    const bytes = codec.encode(meta);
    if (bytes.length <= MAX_META) return bytes;
    throw new RangeError(
      `Cannot use the metadata of node "${id}": it takes ${bytes.length} bytes, and at most ${MAX_META} are allowed`,
    );
  }
}

function checkName(
  what: string,
  name: string,
  form: RegExp,
  needed: string,
): void {
  if (typeof name === "string" && name.length <= 64 && form.test(name)) return;
  throw new TypeError(
    `Cannot create a node with the ${what} ${
      quoted(name)
    }: 1 to 64 ${needed} are needed`,
  );
}

function checkAdvertised(
  addresses: readonly Address[],
  transport: LocalPeerOptions["transport"],
): void {
  if (addresses.length > MAX_ADDRESSES) {
    throw new RangeError(
      `Cannot advertise ${addresses.length} addresses: at most ${MAX_ADDRESSES} are allowed`,
    );
  }
  for (const address of addresses) {
    const plain = plainAddress(address);
    if (plain !== address) {
      throw new TypeError(
        `Cannot advertise "${address}": others dial it exactly as it is written; write "${plain}"`,
      );
    }
    if (!/^[\x21-\x7e]{1,256}$/.test(address)) {
      throw new TypeError(
        `Cannot advertise "${address}": it must have 1 to 256 printable ASCII characters`,
      );
    }
    if (scopeOf(address) === "wildcard") {
      throw new TypeError(
        `Cannot advertise "${address}": it means all interfaces of a listener; pass an address that others can dial`,
      );
    }
    checkDialable(address, transport);
  }
}

/** Throws for addresses that no node can dial. Other nodes may support more schemes. */
function checkDialable(
  address: Address,
  transport: LocalPeerOptions["transport"],
): void {
  const scheme = address.slice(0, address.indexOf(":"));
  try {
    if (transport.schemes.includes(scheme)) transport.check?.(address);
    else if (scheme === "http" || scheme === "https") {
      throw new TypeError(
        `no node can be dialled at an address with "${scheme}://"`,
      );
    }
  } catch (cause) {
    throw new TypeError(`Cannot advertise "${address}": ${reasonOf(cause)}`, {
      cause,
    });
  }
}
