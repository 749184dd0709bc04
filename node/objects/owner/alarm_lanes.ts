/**
 * Lets a built-in class use the index of alarms as an index of states. The range of alarms is divided into
 * lanes, and the stored alarm of a key is its lane together with its time. So the keys of one lane can be listed
 * without loading any, in every storage, and the index changes in the same commit as the key.
 */
import type { Alarm } from "../wire/replica.ts";
import { MovedError, OutageError } from "../replication/quorum.ts";

/** A partition that this node owns. */
interface OwnedPartition {
  alarms(after: Alarm, until: number): Promise<readonly Alarm[]>;
}

/**
 * The alarms of a class whose `onAlarm` does the work of the application. They fire without delay, many of them
 * run at once, and none starts while the node drains. A handoff does not wait for them: the class finishes their work,
 * and reports it to the next owner.
 */
export class AlarmLanes {
  /** Number of lanes. */
  readonly count: number;
  /** Maximum number of alarms that run on one node. Further ones wait in the storage. */
  readonly maxRunning: number;
  /** The partitions of this node. Its `Alarms` set them. */
  owned: ReadonlyMap<number, OwnedPartition> = new Map();

  constructor(count: number, maxRunning: number) {
    this.count = count;
    this.maxRunning = maxRunning;
  }

  /**
   * Returns the next alarms of a partition, up to `until`. There are no more if it is empty. A replica that has
   * missed writes can add outdated ones.
   *
   * @throws {MovedError} If this node does not own the partition, or the caller should try again.
   */
  async read(
    partition: number,
    after: Alarm,
    until: number,
  ): Promise<readonly Alarm[]> {
    const own = this.owned.get(partition);
    if (!own) throw new MovedError();
    return await own.alarms(after, until).catch((error) => {
      throw error instanceof OutageError ? new MovedError() : error;
    });
  }
}
