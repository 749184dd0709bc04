/**
 * Keeps the replicas of owned partitions complete and on the right disks. A partition moves by joint
 * consensus: while the table names `next` replicas, a commit needs a majority of both sets.
 */
import { pause } from "@devts/routing/clock";
import { majorityHas } from "../../common/majority.ts";
import type { OwnedPartition } from "../owner/partition.ts";
import { MovedError, OutageError } from "../replication/quorum.ts";
import type { PlacementContext } from "./placement.ts";
import { RefusedMoves } from "./refused_moves.ts";
import {
  type ObjectTable,
  type PartitionEntry,
  placement,
  targetsOf,
  withFilledReplicas,
  withPartitions,
} from "./table.ts";

/** Pause before a partition is repaired again after a failure, in ms. */
const RETRY = 1_000;
/** Time after which a move is given up if a majority of its new replicas does not answer, in ms. */
const NEXT_DELAY = 2_000;
/** Maximum number of partitions that are repaired or moved at the same time. */
const MAX_BUSY = 16;

/** The replicas to move to, or `null` for none. */
type Next = readonly string[] | null;

/** Repairs and moves replicas, a few partitions at a time. */
export class ReplicaMover {
  readonly refused: RefusedMoves;
  readonly #context: PlacementContext;
  readonly #self: string;
  /** Since when a majority of the new replicas of a partition has not answered. */
  readonly #stuck = new WeakMap<OwnedPartition, number>();
  /** The last partition that was repaired. One that is never complete must not starve the others. */
  #cursor = -1;
  #wanted: { readonly number: number; readonly hosts: readonly Next[] } = {
    number: -1,
    hosts: [],
  };

  constructor(context: PlacementContext, self: string) {
    this.#context = context;
    this.#self = self;
    this.refused = new RefusedMoves(context.scope, context.exchange);
  }

  /** Returns the hosts that should have the replicas of each partition, or `null` where they do. */
  wanted(table: ObjectTable): readonly Next[] {
    const { id, number, partitions, copies } = table;
    if (this.#wanted.number !== number) {
      const wanted = placement(targetsOf(table), partitions.length, copies, id);
      this.#wanted = {
        number,
        hosts: wanted.map((hosts, n) =>
          hosts.join() === partitions[n]?.copies.join() ? null : hosts
        ),
      };
    }
    return this.#wanted.hosts;
  }

  /** Starts the repairs and moves that are due. */
  async step(table: ObjectTable, isCalm: boolean): Promise<void> {
    const { owned } = this.#context;
    const changes = new Map<number, Next>();
    let left = MAX_BUSY;
    for (const { isBusy } of owned.values()) if (isBusy) left--;
    const count = table.partitions.length;
    const targets = targetsOf(table);
    const first = this.#cursor + 1;
    for (let i = 0; i < count && left > 0; i++) {
      const n = (first + i) % count;
      const own = owned.get(n);
      if (!own || own.isBusy || !own.quorum.isOpen) continue;
      const next = this.#nextOf(own, table, targets, isCalm);
      if (next !== undefined) changes.set(n, next);
      // Others can be repaired while this one has no majority.
      else if (own.quorum.hasMajority && own.needsRepair) this.#repair(own);
      else continue;
      left--;
    }
    for (const [n, next] of changes) {
      const own = owned.get(n);
      if (next && own && !await this.#mayMove(own)) changes.delete(n);
    }
    if (changes.size > 0) await this.#setNext(changes);
  }

  /** Returns the replicas to move to, `null` to give a move up, or `undefined` to change nothing. */
  #nextOf(
    own: OwnedPartition,
    table: ObjectTable,
    targets: readonly string[],
    isCalm: boolean,
  ): Next | undefined {
    const { quorum } = own;
    const { copies, next } = quorum;
    const isAlive = (host: string): boolean => quorum.isAlive(host);
    const isTarget = (host: string): boolean => targets.includes(host);
    if (next && !(majorityHas(next, isAlive) && next.every(isTarget))) {
      const now = this.#context.scope.clock.now();
      const since = this.#stuck.get(own) ?? now;
      this.#stuck.set(own, since);
      return now - since >= NEXT_DELAY ? null : undefined;
    }
    this.#stuck.delete(own);
    const wanted = this.wanted(table)[quorum.partition];
    if (next || !wanted || !wanted.every(isAlive)) return undefined;
    // A host that has left the table, or is leaving, is replaced at once, others when nobody comes or goes.
    return isCalm || !copies.every(isTarget) ? wanted : undefined;
  }

  async #mayMove(own: OwnedPartition): Promise<boolean> {
    try {
      if (await own.prepareMove()) return true;
    } catch (error) {
      const isPassing = error instanceof MovedError ||
        error instanceof OutageError;
      if (!isPassing) throw error;
    }
    if (own.whyTooLarge !== null) this.refused.refuse(own.whyTooLarge);
    return false;
  }

  async #setNext(changes: ReadonlyMap<number, Next>): Promise<void> {
    const { table, owned } = this.#context;
    await table.change((current) => {
      if (!current) return null;
      const entries = new Map<number, PartitionEntry>();
      for (const [n, next] of changes) {
        const entry = current.partitions[n];
        const isOwn = entry?.owner === this.#self &&
          entry.epoch === owned.get(n)?.quorum.epoch;
        if (isOwn) entries.set(n, { ...entry, next });
      }
      return entries.size > 0 ? withPartitions(current, entries) : null;
    });
  }

  /** Sends missing writes. Once all new replicas have everything, they replace the old ones. */
  async #repair(own: OwnedPartition): Promise<void> {
    const { table, scope } = this.#context;
    const { partition, epoch, next } = own.quorum;
    this.#cursor = partition;
    own.isBusy = true;
    try {
      const isDone = await own.repair(next ?? []);
      if (!isDone || next === null) return;
      const owner = { host: this.#self, epoch };
      await table.change((current) =>
        current && withFilledReplicas(current, partition, owner, next)
      );
    } catch (error) {
      if (own.quorum.isLost || error instanceof OutageError) return;
      if (!scope.signal.aborted) scope.fault(error, "cannot repair replicas");
      await pause(scope.clock, RETRY, scope.signal);
    } finally {
      own.isBusy = false;
    }
  }
}
