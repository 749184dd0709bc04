/**
 * Replicas, the sources of writes. Each run of a node, from its start to its end, is a
 * replica of its own, and numbers its writes from 1 on.
 *
 * A run is retired once it has ended and all nodes know its writes. Messages no longer list
 * it from then on. Of each node, only the last retired run is remembered: it covers all runs
 * before it.
 */
import { malformed } from "../../wire/bytes.ts";
import { hashText } from "../../common/hash.ts";
import { KeyMap } from "./key_map.ts";
import { SeqIndex } from "./seq_index.ts";

/** Maximum number of replicas in a store. */
const MAX_REPLICAS = 16_384;
/** Maximum number of replicas in a storage: its format has no room for more. */
const MAX_STORED_REPLICAS = 65_535;
/** Maximum number of nodes of which retired runs are remembered: each answer lists them. */
export const MAX_RETIRED = 4_096;

/** One run of a node, as the source of writes. */
export interface Replica {
  /** Index in the table of replicas. */
  readonly index: number;
  /** `node@incarnation`, the latter in base 36. */
  readonly id: string;
  readonly node: string;
  readonly incarnation: number;
  /** Hash of the id. */
  readonly hash: number;
  /** Every write up to this sequence number is merged here, or a later one of the same key. */
  contiguousSeq: number;
  /** Highest sequence number of an entry here. Above `contiguousSeq`, writes are missing. */
  maxSeq: number;
  /** Tombstones up to this sequence number have been collected: who knows less must compare. */
  compactedSeq: number;
  /** Time at which `contiguousSeq` last changed, by the clock of the node. */
  changedAt: number;
  /** The slots of its entries by sequence number. */
  readonly log: SeqIndex;
}

/** The runs of a node that are retired: those before an incarnation, and a part of that one. */
export interface RetiredRuns {
  readonly incarnation: number;
  /** Sequence number up to which all nodes know the writes of that run. */
  readonly seq: number;
}

/** The retired runs of each node. */
export type RetiredList =
  readonly (readonly [node: string, runs: RetiredRuns])[];

/** Returns the id of a run of a node. */
export function replicaId(node: string, incarnation: number): string {
  return `${node}@${incarnation.toString(36)}`;
}

/** The replicas that a store knows, by index and by id. */
export class Replicas {
  /** The present run of this node. */
  self: Replica;
  readonly #all: (Replica | undefined)[] = [];
  /** Indices in `#all` that are not in use. */
  readonly #free: number[] = [];
  readonly #byId = new KeyMap<Replica>();
  readonly #retired = new KeyMap<RetiredRuns>();
  #retiredList: RetiredList | null = null;

  /** `id` is that of the present run of this node. */
  constructor(id: string) {
    this.self = this.intern(id);
  }

  /** Retired runs by the id of their node. */
  get retired(): ReadonlyMap<string, RetiredRuns> {
    return this.#retired;
  }

  /** The same as a list, which is another one after each change. */
  get retiredList(): RetiredList {
    return this.#retiredList ??= [...this.#retired];
  }

  /** Number of replicas. */
  get size(): number {
    return this.#byId.size;
  }

  [Symbol.iterator](): Iterator<Replica> {
    return this.#byId.values();
  }

  /** Returns the replica at an index. */
  at(index: number): Replica | undefined {
    return this.#all[index];
  }

  /** Returns true if a replica is known. */
  has(id: string): boolean {
    return this.#byId.has(id);
  }

  /** Returns a replica if it is known. */
  get(id: string): Replica | undefined {
    return this.#byId.get(id);
  }

  /**
   * Returns a replica, and adds it if it is new.
   *
   * @throws {RangeError} If there are `limit` replicas.
   * @throws {SyntaxError} If the id is malformed.
   */
  intern(id: string, limit = MAX_REPLICAS): Replica {
    const known = this.get(id);
    if (known) return known;
    if (this.#byId.size >= limit) {
      throw new RangeError(`Cannot keep apart more than ${limit} replicas`);
    }
    const run = parseReplicaId(id);
    if (!run) throw malformed(`"${id.slice(0, 80)}" is no replica`);
    const { node, incarnation } = run;
    const index = this.#free.pop() ?? this.#all.length;
    // Other nodes do not send writes again that were known when the run was retired.
    const retired = this.retired.get(node);
    const seq = retired?.incarnation === incarnation ? retired.seq : 0;
    const replica: Replica = {
      index,
      id,
      node,
      incarnation,
      hash: hashText(id),
      contiguousSeq: seq,
      maxSeq: seq,
      compactedSeq: seq,
      changedAt: 0,
      log: new SeqIndex(),
    };
    this.#all[index] = replica;
    this.#byId.set(id, replica);
    return replica;
  }

  /**
   * Returns a replica that was stored. If it is a later run of this node, whose clock has
   * been set back since, the present run becomes one after it.
   *
   * @throws {SyntaxError} If the id is malformed.
   */
  restore(id: string): Replica {
    const replica = this.intern(id, MAX_STORED_REPLICAS);
    const { self } = this;
    const isLater = replica.node === self.node &&
      replica.incarnation >= self.incarnation;
    if (!isLater) return replica;
    if (replica !== self) this.forget(self);
    this.continueAfter(replica.incarnation);
    return replica;
  }

  /** Makes the present run the one after another run of this node, and returns it. */
  continueAfter(incarnation: number): Replica {
    const id = replicaId(this.self.node, incarnation + 1);
    return this.self = this.intern(id, MAX_STORED_REPLICAS);
  }

  /** Forgets a replica without entries. */
  forget(replica: Replica): void {
    if (this.#all[replica.index] !== replica) return;
    this.#all[replica.index] = undefined;
    this.#free.push(replica.index);
    this.#byId.delete(replica.id);
  }

  // -- Progress --

  /** Returns the contiguous sequence number of each replica that is not retired, by id. */
  versionVector(): Map<string, number> {
    const vector = new Map<string, number>();
    for (const replica of this) {
      const isListed = replica === this.self || !this.isRetired(replica);
      if (isListed) vector.set(replica.id, replica.contiguousSeq);
    }
    return vector;
  }

  /** `true` if some writes of this node have not been sent to others. */
  get isAhead(): boolean {
    return this.self.maxSeq > this.self.contiguousSeq;
  }

  /** `true` if writes of other nodes are missing before some that are here. */
  get isPartial(): boolean {
    for (const replica of this) {
      const { contiguousSeq, maxSeq } = replica;
      const hasGap = maxSeq > contiguousSeq && replica !== this.self;
      if (hasGap && !this.isRetired(replica)) return true;
    }
    return false;
  }

  // -- Retiring --

  /** Returns true if a run has ended and all nodes know its writes. */
  isRetired(replica: Replica): boolean {
    const { node, contiguousSeq } = replica;
    return covers(this.retired.get(node), replica, contiguousSeq);
  }

  /** As `isRetired`, for the id of a run that may be forgotten already. */
  isRetiredId(id: string): boolean {
    const replica = this.get(id);
    if (replica) return replica !== this.self && this.isRetired(replica);
    const run = parseReplicaId(id);
    return run !== null && covers(this.retired.get(run.node), run, 0);
  }

  /** Returns true if a later run of the node is retired: writes of this one come too late. */
  isOutdated({ node, incarnation }: Replica): boolean {
    return incarnation < (this.retired.get(node)?.incarnation ?? -1);
  }

  /** Notes that runs of a node are retired. */
  retire(node: string, { incarnation, seq }: RetiredRuns): void {
    const known = this.#retired.get(node);
    if (!covers(known, { incarnation }, seq)) {
      this.#retiredList = null;
      this.#retired.set(node, { incarnation, seq });
      if (this.#retired.size > MAX_RETIRED) this.#forgetOldest();
    }
    const replica = this.get(replicaId(node, incarnation));
    if (replica) replica.contiguousSeq = Math.max(replica.contiguousSeq, seq);
  }

  /** Forgets the node that started first, as other nodes do: they must remember the same ones. */
  #forgetOldest(): void {
    let oldest = "";
    let first = Infinity;
    for (const [node, { incarnation }] of this.#retired) {
      if (incarnation > first || incarnation === first && node > oldest) {
        continue;
      }
      first = incarnation;
      oldest = node;
    }
    this.#retired.delete(oldest);
  }

  /** Forgets all retired runs. */
  clearRetired(): void {
    this.#retired.clear();
    this.#retiredList = null;
  }

  /**
   * Retires runs of nodes, the oldest first, until `hasEnded` returns false for one of the
   * node. `isLast` is true if no later run of another node is known.
   *
   * @returns The number of retired runs.
   */
  retireEnded(
    hasEnded: (replica: Replica, isLast: boolean) => boolean,
  ): number {
    const runs = [...this]
      .filter((one) => one !== this.self && !this.isRetired(one))
      .sort((a, b) => a.incarnation - b.incarnation);
    const lastRuns = new KeyMap(runs.map((run) => [run.node, run]));
    const running = new Set<string>();
    let count = 0;
    for (const replica of runs) {
      const { node, incarnation, contiguousSeq } = replica;
      if (running.has(node)) continue;
      const isLast = node !== this.self.node &&
        lastRuns.get(node) === replica;
      if (hasEnded(replica, isLast)) {
        this.retire(node, { incarnation, seq: contiguousSeq });
        count++;
      } else running.add(node);
    }
    this.forgetEmpty();
    return count;
  }

  /** Forgets retired runs without entries. */
  forgetEmpty(): void {
    for (const replica of [...this]) {
      const isNeeded = replica === this.self || replica.log.live > 0;
      if (!isNeeded && this.isRetired(replica)) this.forget(replica);
    }
  }
}

/** Returns true if retired runs of a node include the writes of a run up to a sequence number. */
export function covers(
  retired: RetiredRuns | undefined,
  { incarnation }: Pick<Replica, "incarnation">,
  seq: number,
): boolean {
  if (!retired) return false;
  return incarnation < retired.incarnation ||
    incarnation === retired.incarnation && seq <= retired.seq;
}

/** Returns the node and the incarnation of an id of a replica; `null` if it is malformed. */
export function parseReplicaId(
  id: string,
): { readonly node: string; readonly incarnation: number } | null {
  const at = id.lastIndexOf("@");
  const incarnation = parseInt(id.slice(at + 1), 36);
  const node = id.slice(0, at);
  const isWhole = at > 0 && at <= 64 && Number.isSafeInteger(incarnation) &&
    incarnation >= 0 && replicaId(node, incarnation) === id;
  return isWhole ? { node, incarnation } : null;
}
