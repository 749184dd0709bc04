import { KeyMap } from "./key_map.ts";
import type { Head } from "../wire/state_messages.ts";
import { covers, type Replica, type RetiredRuns } from "./replicas.ts";

/** The writes that a node knows: of each replica, all up to a sequence number. */
export class KnownWrites {
  readonly #seqs: KeyMap<number>;
  readonly #retired: KeyMap<RetiredRuns>;

  constructor(
    seqs: Iterable<readonly [id: string, seq: number]>,
    retired: Iterable<readonly [node: string, runs: RetiredRuns]>,
  ) {
    this.#seqs = new KeyMap(seqs);
    this.#retired = new KeyMap(retired);
  }

  /** Returns what the sender of a message knows. */
  static of({ spans, retired }: Pick<Head, "spans" | "retired">): KnownWrites {
    return new KnownWrites(spans.map(({ id, to }) => [id, to]), retired);
  }

  /** Returns up to which sequence number the writes of a replica are known, if it is listed. */
  seqOf({ id }: Pick<Replica, "id">): number {
    return this.#seqs.get(id) ?? 0;
  }

  /** Returns the sequence number after which writes of a replica may be unknown. */
  endOf(replica: Replica): number {
    const retired = this.retiredOf(replica.node);
    const isPartlyRetired = retired?.incarnation === replica.incarnation;
    return Math.max(this.seqOf(replica), isPartlyRetired ? retired.seq : 0);
  }

  /** Returns the runs of a node that have ended and are known everywhere. */
  retiredOf(node: string): RetiredRuns | undefined {
    return this.#retired.get(node);
  }

  /** Returns true if the writes of a replica are known up to a sequence number. */
  includes(replica: Replica, seq: number): boolean {
    return this.seqOf(replica) >= seq ||
      covers(this.#retired.get(replica.node), replica, seq);
  }
}
