/** The state that the jobs of one key share. */
import type { Entry } from "./entry.ts";
import { BY_TURN, Order, type Position } from "./order.ts";
import type { RateWindow } from "./rate.ts";

/** A time at which a key must be reviewed, although none of its jobs changes. */
export interface Wake {
  readonly key: Key;
  /** The time, in ms since 1970. */
  readonly at: number;
  /** Tells it from others with that time. */
  readonly number: number;
}

/** What a long queue stores of a key besides its rate. All of it follows from the other rows. */
export interface KeyRow {
  readonly retries: number;
  /** Number of jobs in each lane. */
  readonly blocked: readonly [fresh: number, retries: number];
  readonly front: Position | null;
  readonly wake: Position | null;
  readonly tenant?: readonly [name: string, jobs: number];
}

/** A key that has open jobs in memory, or a state that outlasts them. */
export class Key {
  readonly name: string;
  /** Number of its open jobs in memory. */
  cached = 0;
  /** Number of its attempts that run. */
  running = 0;
  /** `true` if the job of such an attempt is gone, or has another key. The next owner may not count it here. */
  hasStrayAttempt = false;
  /** Number of its open jobs that have had an attempt, including cold ones. */
  retries = 0;
  /** With `fair`: the tenant of all its open jobs, which therefore keep their order, and their number including cold ones. */
  tenant = "";
  tenanted = 0;
  /** Its blocked jobs: those without an attempt, and the retries. A reservation stops only the first lane. */
  lanes: readonly [Order<Entry>, Order<Entry>] | null = null;
  /** Position of a job of this key that is not blocked, and starts before all that are. */
  front: Position | null = null;
  /** The attempts that count for `ratePerKey`. */
  starts: RateWindow | null = null;
  wake: Wake | null = null;
  /** Its row in the stored indexes. */
  stored: KeyRow | null = null;
  /** `true` from a change to the end of that step. */
  isChanged = false;

  constructor(name: string) {
    this.name = name;
  }

  get hasBlocked(): boolean {
    return this.lanes !== null && this.lanes[0].total + this.lanes[1].total > 0;
  }

  /** `true` if no job stands for the blocked ones among the ready jobs of the queue. */
  get lacksFront(): boolean {
    return this.front === null && this.hasBlocked;
  }

  /** `true` if the key has a state that does not follow from the jobs in memory. */
  get hasState(): boolean {
    return this.retries > 0 || this.starts !== null || this.hasBlocked ||
      this.tenanted > 0;
  }

  /** Returns the lane of the retries, or that of the other jobs. */
  lane(isRetry: boolean): Order<Entry> {
    this.lanes ??= [new Order(BY_TURN), new Order(BY_TURN)];
    return this.lanes[isRetry ? 1 : 0];
  }

  /** Returns true if a job starts before the front. */
  isBeforeFront(entry: Entry): boolean {
    const { front } = this;
    return front !== null &&
      (BY_TURN.rankOf(entry) - front[0] || entry.number - front[1]) < 0;
  }

  /** Returns its row for the stored indexes; `null` if it needs none. */
  toRow(): KeyRow | null {
    if (!this.hasState) return null;
    const { retries, lanes, wake } = this;
    return {
      retries,
      blocked: [lanes?.[0].total ?? 0, lanes?.[1].total ?? 0],
      front: this.hasBlocked ? this.front : null,
      wake: wake && [wake.at, wake.number],
      ...this.tenanted > 0 && { tenant: [this.tenant, this.tenanted] },
    };
  }

  /** Continues from a stored row, with all its jobs cold. */
  restore(row: KeyRow): void {
    const { retries, blocked, front, wake } = this.stored = row;
    this.retries = retries;
    this.front = front;
    [this.tenant, this.tenanted] = row.tenant ?? ["", 0];
    this.wake = wake && { key: this, at: wake[0], number: wake[1] };
    for (const [lane, count] of blocked.entries()) {
      if (count > 0) this.lane(lane === 1).horizon.cold = count;
    }
  }
}
