/**
 * Copies of the servers' files are made at different times. After their restore, a single replica may have the newest
 * version of a key, and an owner that read only a majority would overwrite it. So a host that starts with `acceptLoss`
 * on a used disk reads all replicas of a partition, until anti-entropy has compared them.
 *
 * The host is ready only then, as its next start reads majorities again. It also waits for the other owners, whose
 * partitions it may get in a failover.
 */
import { pause } from "@devts/routing/clock";
import { isAway } from "../../behaviours/members.ts";
import { RESTORE_WAIT } from "../../coordination/paxos/restore.ts";
import type { PlacementContext, Restore } from "./placement.ts";
import { nodeOf, type PartitionEntry } from "./table.ts";

/** Interval at which a host checks whether the restore is over, in ms. */
const CHECK = 100;

export class NewestCopies implements Restore {
  isOver = false;
  readonly #context: PlacementContext;
  readonly #self: string;
  /** The hosts that have not answered in time. */
  readonly #skipped = new Set<string>();
  /** Since when the voters have waited for absent servers, in ms. */
  #since = Infinity;

  constructor(context: PlacementContext, self: string) {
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

  /** Only comparisons that this host can make have no time limit. */
  async run(): Promise<void> {
    const { scope: { clock, signal }, table, owned } = this.#context;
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
    await until(() =>
      clock.now() < end
        ? this.#isAllCompared()
        : owned.values().every(({ quorum }) =>
          quorum.isCompared ||
          !quorum.majority((host) => quorum.isAlive(host))
        )
    );
    this.isOver = true;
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
function hasMinority({ copies }: PartitionEntry): boolean {
  return copies.length > 2;
}
