/**
 * Copies of the servers' files are made at different times. After their restore, a single replica may have the newest
 * version of a key, and an owner that read only a majority would overwrite it. So a host that starts with `acceptLoss`
 * on a used disk reads all replicas of a partition, until anti-entropy has compared them. A replica that has forgotten a
 * deletion meanwhile stores it again: see `head` in `../replica/disk_replica.ts`.
 *
 * The host is ready only then, as its next start reads majorities again. It also waits for the other owners, whose
 * partitions it may get in a failover.
 */
import { pause } from "@devts/routing/clock";
import { isAway } from "../../behaviours/members.ts";
import { warnEvery } from "../../common/warnings.ts";
import type { OwnedPartition } from "../owner/partition.ts";
import { RESTORE_WAIT } from "../../coordination/paxos/restore.ts";
import type { Placement, PlacementContext, Restore } from "./placement.ts";
import { nodeOf, type PartitionEntry } from "./table.ts";

/** Interval at which a host checks whether the restore is over, in ms. */
const CHECK = 100;

export class NewestCopies implements Restore {
  isOver = false;
  readonly #context: PlacementContext;
  readonly #self: string;
  readonly #disk: Pick<Placement, "storageErrors">;
  /** The hosts that have not answered in time. */
  readonly #skipped = new Set<string>();
  /** Since when the voters have waited for absent servers, in ms. */
  #since = Infinity;

  constructor(
    context: PlacementContext,
    self: string,
    disk: Pick<Placement, "storageErrors">,
  ) {
    this.#disk = disk;
    this.#context = context;
    this.#self = self;
  }

  get isComparing(): boolean {
    const { table: { current }, owned } = this.#context;
    if (this.isOver) return false;
    return current?.partitions.some((entry, n) =>
      entry.owner === this.#self && hasMinority(entry) &&
      !owned.get(n)?.quorum.isCompared
    ) ?? true;
  }

  awaits(host: string, time: number): boolean {
    const { scope, table, hosts } = this.#context;
    const isKnown = table.current?.hosts.includes(host);
    if (this.isOver || !isKnown || this.#skipped.has(host)) return false;
    const node = nodeOf(host);
    const absence = isAway(scope, node)
      ? scope.clock.now() - Math.max(this.#since, hosts.leftAt(node))
      : 0;
    if (Math.max(time, absence) < RESTORE_WAIT) return true;
    this.#skipped.add(host);
    scope.logger.warn(
      `goes on without the replicas of "${node}", which has not answered for ${
        RESTORE_WAIT / 1_000
      } s. If you are restoring copies of the files, writes that only its copy has may be lost: to keep them, repeat the restore with all servers`,
    );
    return false;
  }

  /** A comparison has no time limit, as long as it does not fail. */
  async run(): Promise<void> {
    const { scope: { clock, signal, logger }, table, owned } = this.#context;
    const until = async (
      isDone: () => boolean | Promise<boolean>,
    ): Promise<void> => {
      while (!signal.aborted && !await isDone()) {
        await pause(clock, CHECK, signal);
      }
    };
    await until(() => table.hasVoters);
    this.#since = clock.now();
    await until(() => table.current !== null);
    const end = clock.now() + RESTORE_WAIT;
    await until(async () => clock.now() >= end || await this.#isAllCompared());
    const isStuck = ({ quorum }: OwnedPartition): boolean =>
      quorum.repairFailedAt > end || this.#disk.storageErrors > 0 ||
      !quorum.majority((host) => quorum.isAlive(host));
    const left = (): OwnedPartition[] =>
      [...owned.values()].filter(({ quorum }) =>
        hasMinority(quorum) && !quorum.isCompared
      );
    await until(() => {
      const { length } = left().filter((one) => !isStuck(one));
      if (length === 0) return true;
      warnEvery(
        { clock, logger },
        RESTORE_WAIT,
        "restore",
        `is not ready, as it still compares the replicas of ${length} partitions`,
      );
      return false;
    });
    this.isOver = true;
    if (signal.aborted || left().length === 0) return;
    logger.warn(
      "goes on although it cannot compare all replicas, so some objects may continue from an older copy. Look for a damaged file or a missing server in the logs of all servers",
    );
  }

  /** An owner that still compares takes no partitions, so it is not ready. */
  async #isAllCompared(): Promise<boolean> {
    const { table, hosts } = this.#context;
    const { current } = table;
    if (this.isComparing) return false;
    const owners = new Set(
      current?.partitions.filter(hasMinority).map(({ owner }) => owner),
    );
    owners.delete(this.#self);
    const answers = await Promise.all(
      [...owners].map((host) =>
        hosts.alive.has(host) && hosts.liveness.isReady(nodeOf(host))
      ),
    );
    return answers.every(Boolean) && table.current === current;
  }
}

/** Returns true if a majority can leave out a replica. */
function hasMinority({ copies }: Pick<PartitionEntry, "copies">): boolean {
  return copies.length > 2;
}
