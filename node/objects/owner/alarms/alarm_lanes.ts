/**
 * Lets a built-in class use the index of alarms as an index of states. The range of alarms is divided into
 * lanes, and the stored alarm of a key is its lane together with its time. So the keys of one lane can be listed
 * without loading any, in every storage, and the index changes in the same commit as the key.
 */
import type { Alarm } from "../../wire/replica.ts";
import { MovedError, OutageError } from "../../replication/quorum.ts";
import { compareAlarms } from "../../replication/replica_reads.ts";
import { AlarmMemory } from "./alarm_memory.ts";

/** A row of a key that is not in memory, and the alarm of that key. */
export interface PeekedRow {
  /** `undefined` if there is no such row. */
  readonly value: unknown;
  readonly alarm: number;
}

/** Lets the owner clear large keys whose time is over without loading them. `onAlarm` then finds no rows. */
export interface Expiry {
  /** The lanes whose alarms clear their keys. */
  readonly lanes: readonly number[];
  /** Name of the row that `prepare` gets. */
  readonly row: string;
  /** Does what must precede the deletion. Resolves to false if the key must be loaded instead. */
  prepare(value: unknown): Promise<boolean>;
}

/** A partition that this node owns. */
interface OwnedPartition {
  alarms(after: Alarm, until: number): Promise<readonly Alarm[]>;
  alarmsBehindOutboxes(): Alarm[];
  peek(key: string, name: string): Promise<PeekedRow | null>;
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
  readonly memory: AlarmMemory;
  readonly expiry: Expiry | undefined;
  /** The partitions of this node. Its `Alarms` set them. */
  owned: ReadonlyMap<number, OwnedPartition> = new Map();
  /** Is called when this node has got a partition. */
  onOpened: () => void = () => {};

  /** `maxBytes` is the length of the keys whose alarms run on one node. */
  constructor(
    count: number,
    maxRunning: number,
    maxBytes = Infinity,
    expiry?: Expiry,
  ) {
    this.memory = new AlarmMemory(maxBytes);
    this.expiry = expiry;
    this.count = count;
    this.maxRunning = maxRunning;
  }

  /**
   * Returns the next alarms of a partition, up to `until`. There are no more if it is empty. A replica that has
   * missed writes can add outdated ones.
   *
   * @throws {MovedError} If this node does not own the partition, or the caller should try again.
   */
  read(
    partition: number,
    after: Alarm,
    until: number,
  ): Promise<readonly Alarm[]> {
    return this.#with(partition, async (own) => {
      const hidden = own.alarmsBehindOutboxes()
        .filter((one) => compareAlarms(one, after) > 0 && one[1] <= until);
      const page = await own.alarms(after, until);
      if (hidden.length === 0) return page;
      const last = page.at(-1);
      return hidden.filter((one) => !last || compareAlarms(one, last) < 0)
        .concat(page).sort(compareAlarms);
    });
  }

  /**
   * Returns the alarms of a partition that the storage may lack, as it has that of an outbox instead.
   *
   * @throws {MovedError} As `read` does.
   */
  hidden(partition: number): Promise<readonly Alarm[]> {
    return this.#with(
      partition,
      (own) => Promise.resolve(own.alarmsBehindOutboxes()),
    );
  }

  /**
   * Returns one row of a key without loading it; `null` if the key is in memory, or no replica can do that.
   *
   * @throws {MovedError} As `read` does.
   */
  peek(
    partition: number,
    key: string,
    name: string,
  ): Promise<PeekedRow | null> {
    return this.#with(partition, (own) => own.peek(key, name));
  }

  async #with<T>(
    partition: number,
    use: (own: OwnedPartition) => Promise<T>,
  ): Promise<T> {
    const own = this.owned.get(partition);
    if (!own) throw new MovedError();
    return await use(own).catch((error) => {
      throw error instanceof OutageError ? new MovedError() : error;
    });
  }
}
