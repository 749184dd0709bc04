/**
 * Moves replicas away from a host that drains, if its stop would leave partitions without a majority. That is
 * the case if another host with the same partitions is down or drains, as when a cluster scales in. A
 * rolling restart moves nothing.
 */
import { pause } from "@devts/routing/clock";
import { majorityHas } from "../../common/majority.ts";
import type { PlacementContext } from "./placement.ts";
import type { ReplicaMover } from "./replica_mover.ts";
import type { ObjectTable } from "./table.ts";

/** Interval at which moves are started, in ms. */
const TICK = 50;

/** The last duty of a host that drains. */
export class Evacuation {
  readonly #context: PlacementContext;
  readonly #self: string;
  readonly #mover: ReplicaMover;

  constructor(context: PlacementContext, self: string, mover: ReplicaMover) {
    this.#context = context;
    this.#self = self;
    this.#mover = mover;
  }

  /** Resolves once no partition depends on this host, none can be moved, or `isOver` returns true. */
  async run(isOver: () => boolean): Promise<void> {
    const { scope: { clock, signal, logger }, table } = this.#context;
    const first = this.#endangered();
    if (first === 0) return;
    logger.info(
      `moves the replicas of ${first} partitions before it stops: other servers with them are down or stopping`,
    );
    for (let left = first; left > 0; left = this.#endangered()) {
      if (this.#mover.refused.reason !== null) return;
      if (isOver() || signal.aborted) {
        return void logger.warn(
          `stops before ${left} partitions have moved, so their keys do not answer until it is back. Give drain() more time, or run \`devts remove\` before a server stops for good`,
        );
      }
      if (table.current && this.#withLeaving(table.current)) {
        await table.change((current) => current && this.#withLeaving(current));
      }
      // This host still owns the partitions whose other replicas all leave.
      if (table.current) await this.#mover.step(table.current, false);
      await pause(clock, TICK, signal);
    }
  }

  /** Returns the number of partitions that have a majority only with hosts that leave, and can be moved. */
  #endangered(): number {
    const { table: { current, hasVoters }, hosts } = this.#context;
    if (!current || !hasVoters) return 0;
    const stays = (host: string): boolean => hosts.stays(host);
    const runs = (host: string): boolean =>
      host === this.#self || hosts.alive.has(host);
    const targets = current.hosts.filter((host) =>
      stays(host) && !current.removed?.includes(host)
    );
    if (targets.length < current.copies) return 0;
    return current.partitions.filter(({ copies }) =>
      copies.includes(this.#self) && !majorityHas(copies, stays) &&
      majorityHas(copies, runs)
    ).length;
  }

  /** Returns a table that places no replicas on hosts that are down or drain, or `null` if it does not. */
  #withLeaving(table: ObjectTable): ObjectTable | null {
    const { hosts } = this.#context;
    const { leaving = [] } = table;
    const more = table.hosts.filter((host) =>
      !hosts.stays(host) && !leaving.includes(host)
    );
    return more.length > 0
      ? { ...table, leaving: [...leaving, ...more] }
      : null;
  }
}
