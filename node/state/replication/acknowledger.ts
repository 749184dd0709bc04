/** Acknowledges the writes of other nodes: the side of the replicas in `write_quorum.ts`. */
import {
  BEHIND,
  MERGED,
  readHeld,
  writeHeld,
} from "../wire/acknowledgement.ts";
import type { AntiEntropy } from "./anti_entropy.ts";
import type { CatchUp } from "./catch_up.ts";
import type { Channel } from "./channel.ts";
import { KeyMap } from "../store/key_map.ts";
import { parseReplicaId } from "../store/replicas.ts";
import type { Store } from "../store/store.ts";
import type { WriteGate } from "./write_gate.ts";

/** Options of {@linkcode Acknowledger}. */
export interface AcknowledgerOptions {
  /** The other members, by id. */
  readonly members: ReadonlyMap<string, unknown>;
  readonly channel: Channel;
  readonly store: Store;
  readonly catchUp: CatchUp;
  readonly gate: WriteGate;
  readonly antiEntropy: AntiEntropy;
}

/** Sends acknowledgements to the nodes that wait for them. */
export class Acknowledger {
  readonly #options: AcknowledgerOptions;
  /** The acknowledgement that each node waits for. */
  readonly #due = new KeyMap<
    { readonly replica: string; readonly seq: number }
  >();
  /** The members that write without this node, which then has to fetch these writes. */
  readonly postponed = new Set<string>();
  #isClosed = false;

  constructor(options: AcknowledgerOptions) {
    this.#options = options;
    options.channel.on("hold", (from, bytes) => {
      const { replica, seq } = readHeld(bytes);
      const isOwn = parseReplicaId(replica)?.node === from;
      if (isOwn && seq > 0) this.acknowledge(from, replica, seq);
    });
  }

  /** Acknowledges the writes of a node up to a sequence number once this node holds them. */
  acknowledge(to: string, replica: string, seq: number): void {
    const before = this.#due.get(to);
    const earlier = before?.replica === replica ? before.seq : 0;
    this.#due.set(to, { replica, seq: Math.max(seq, earlier) });
    const { catchUp, channel, store } = this.#options;
    const source = store.replicas.get(replica);
    const merged = source?.contiguousSeq ?? 0;
    if (source && merged >= seq) {
      this.sendDue();
      const held = store.heldOf(source);
      const isStoring = store.storage?.isBehind ?? false;
      if (held >= seq || this.#isClosed || !isStoring) return;
      channel.send(to, "held", writeHeld(replica, held, MERGED, merged));
    } else if (this.#isBehind) this.postpone(to);
    else catchUp.fetch(to).then(() => this.sendDue());
  }

  /** `true` while this node fetches or reads so much that writes should not wait for it. */
  get #isBehind(): boolean {
    const { antiEntropy, gate } = this.#options;
    return gate.isLoading || antiEntropy.isBehind;
  }

  /** Lets a node write without this one until the next pull. */
  postpone(to: string): void {
    const { channel, members } = this.#options;
    if (this.#isClosed || !members.has(to)) return;
    this.postponed.add(to);
    channel.send(to, "held", writeHeld("", 0, BEHIND));
  }

  /** Sends all acknowledgements whose writes this node holds by now. */
  sendDue(): void {
    if (this.#isClosed) return;
    const { channel, members, store } = this.#options;
    for (const [to, { replica: id, seq }] of this.#due) {
      const replica = store.replicas.get(id);
      const held = replica ? store.heldOf(replica) : 0;
      if (held < seq) continue;
      this.#due.delete(to);
      if (members.has(to)) channel.send(to, "held", writeHeld(id, held));
    }
  }

  /** Forgets a member that has left. */
  forget(id: string): void {
    this.#due.delete(id);
    this.postponed.delete(id);
  }

  /** Sends nothing any more. */
  close(): void {
    this.#isClosed = true;
  }
}
