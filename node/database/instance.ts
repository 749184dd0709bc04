/**
 * A database can go back in time: a failover, a restore or a snapshot puts another **instance** of it at the same
 * address. A node must not carry what it knows of one instance to the next unchecked.
 *
 * - Each statement has a **stamp** that names the instance, and any other instance refuses it.
 * - Each commit that the node relies on leaves a **receipt**, in the same transaction.
 * - After a refusal, the node **attaches** again, and presents its receipts. If all are there, its locks and keys
 *   are as it knows them, as after a restart. Otherwise the database records a **loss**, and all nodes give up
 *   their locks and keys.
 * - A node also relies on the transactions of `once` whose success it records. It presents their receipts, too, until
 *   a later commit of its own stands for them.
 *
 * The number of an instance is a time in microseconds. It is above all versions of earlier instances, and below
 * all of its own.
 */
import type { Scope } from "../behaviours/scope.ts";
import { callBack } from "../common/callbacks.ts";
import { describeThrown } from "../errors.ts";
import type { EffectCommit } from "./effects.ts";
import { Lane, type Receipt } from "./receipts.ts";

/** Number of instances that may refuse a statement before it fails. */
const MAX_REFUSALS = 3;

type InstanceContext = Pick<Scope, "clock" | "logger" | "random" | "wallClock">;

/** Says for which instance a statement is meant. */
export interface Stamp {
  readonly instance: number;
  /** Names the receipts of this node. */
  readonly run: string;
  readonly receipt?: Receipt;
}

/** The state that a node presents when it attaches. */
export interface AttachRequest {
  readonly run: string;
  /** Number of the last instance that it has used, or 0. */
  readonly known: number;
  /** The last receipt of each lane. */
  readonly receipts: Readonly<Record<string, number>>;
  /** Ids of the receipts of `once` that it relies on. */
  readonly effects?: readonly string[];
  /** Its time of day, in ms, in case the clock of the database is behind. */
  readonly time: number;
}

/** Why an instance began. A restored snapshot of the files looks like a restart. */
export type InstanceCause = "first" | "restart" | "failover" | "restore";

/** The instance to which a node has attached. */
export interface Attached {
  readonly number: number;
  readonly cause: InstanceCause;
  /** `true` if this node is the first to attach to it. */
  readonly isNew: boolean;
  /** Number of the last instance that began with a loss, or 0, and the time since then, in ms. */
  readonly lost: number;
  readonly lossAge: number;
}

/** The database, as an {@linkcode Instance} uses it. */
export interface Attachable {
  readonly title: string;
  attach(request: AttachRequest): Promise<Attached>;
  /** Returns true for the error of a statement that had no effect, as its stamp was refused. */
  isRefusal(error: unknown): boolean;
}

/** Log messages for an instance that has all commits of this node, or is its first. */
const NEWS: Readonly<Record<InstanceCause, string>> = {
  first: "has a new schema",
  restart: "has restarted",
  failover:
    "has failed over. If the replica was asynchronous, the last commits of the application and of servers that have stopped may be lost",
  restore:
    "is a restore or a copy. If the cluster has served after that backup, the later writes, jobs and locks are lost, and work that has finished since then runs again. Other systems can get that work under new idempotency keys: compare their records of that time with yours",
};

/** The instance of the database that a node uses. */
export class Instance {
  /** Its number; 0 before the first statement. */
  number = 0;
  /** Number of the last instance that began with a loss, or 0. */
  lost = 0;
  /** When that was, by the clock of this node, in ms. Other nodes may not know of it yet. */
  lossAt = -Infinity;
  /** When this node has last found that an instance replaced another, in ms. Others may have lost commits with it. */
  replacedAt = -Infinity;
  /** Number of times that this node has found another instance, and one that has lost commits. */
  changes = 0;
  losses = 0;
  readonly #context: InstanceContext;
  readonly #database: Attachable;
  readonly #run: string;
  /** A few lanes for each feature. */
  readonly #lanes = new Map<string, Lane>();
  readonly #followers = new Set<(hasLost: boolean) => void>();
  /** The transactions of `once` that no receipt of this node follows yet. Each heartbeat empties it. */
  readonly #relied = new Set<EffectCommit>();
  #isAttaching = false;
  #lastReceipt = 0;
  /** `null` if the next statement has to attach. */
  #attached: Promise<void> | null = null;

  constructor(context: InstanceContext, database: Attachable) {
    this.#context = context;
    this.#database = database;
    this.#run = Math.floor(context.random() * 2 ** 48).toString(36);
  }

  /** Calls back at each change of the instance, before any statement reaches the new one, until the signal aborts. */
  follow(changed: (hasLost: boolean) => void, signal: AbortSignal): void {
    this.#followers.add(changed);
    signal.addEventListener("abort", () => this.#followers.delete(changed));
  }

  /** Returns a function that throws if commits were lost after this call. It never throws if the node has not attached yet. */
  watchLosses(): () => void {
    const { losses, number } = this;
    return () => {
      if (number === 0 || this.losses === losses) return;
      throw new Error("it has lost commits since the statement was made");
    };
  }

  /**
   * Makes the loss of a transaction of `once` a loss of this node, so that it cannot commit the success of that work
   * without it. Returns false if it is too late for that: the handler must then run again, and finds its receipt or not.
   */
  rely(commit: EffectCommit): boolean {
    if (commit.instance < this.number || this.#isAttaching) return false;
    this.#relied.add(commit);
    return true;
  }

  /**
   * Sends a statement to the current instance. Rejects if commits were lost since the call.
   *
   * @param laneName Makes it leave a receipt. Statements of one lane wait for each other.
   */
  async send<T>(
    laneName: string | undefined,
    statement: (stamp: Stamp) => Promise<T>,
  ): Promise<T> {
    const throwIfLost = this.watchLosses();
    for (let refusals = 1;; refusals++) {
      const attached = this.#attached ??= this.#attach();
      try {
        await attached;
      } catch (error) {
        if (this.#attached === attached) this.#attached = null;
        throw error;
      }
      throwIfLost();
      const lane = laneName === undefined ? null : this.#laneOf(laneName);
      const stamp = this.#stamp(lane);
      const earlier = stamp.receipt && this.#relied.size > 0
        ? [...this.#relied]
        : [];
      try {
        const result = await statement(stamp);
        // Its receipt was not among those that were checked.
        if (this.#attached !== attached) {
          throw new Error("it was replaced while the statement ran");
        }
        if (stamp.receipt) lane?.keep(stamp.receipt);
        for (const commit of earlier) {
          if (commit.instance === stamp.instance) this.#relied.delete(commit);
        }
        return result;
      } catch (error) {
        if (!this.#database.isRefusal(error)) throw error;
        if (this.#attached === attached) this.#attached = null;
        if (refusals >= MAX_REFUSALS) throw error;
      } finally {
        lane?.end();
      }
    }
  }

  #stamp(lane: Lane | null): Stamp {
    const stamp = { instance: this.number, run: this.#run };
    return lane
      ? { ...stamp, receipt: lane.begin(++this.#lastReceipt) }
      : stamp;
  }

  #laneOf(name: string): Lane {
    let lane = this.#lanes.get(name);
    if (!lane) this.#lanes.set(name, lane = new Lane(name));
    return lane;
  }

  async #attach(): Promise<void> {
    const { clock, logger, wallClock } = this.#context;
    const known = this.number;
    this.#isAttaching = true;
    let attached: Attached;
    try {
      attached = await this.#database.attach({
        run: this.#run,
        known,
        receipts: Object.fromEntries(
          Array.from(
            this.#lanes.values(),
            ({ proof }) => [proof.lane, proof.last],
          ),
        ),
        effects: [...this.#relied].flatMap(({ receipts }) => receipts),
        time: wallClock(),
      });
    } finally {
      this.#isAttaching = false;
    }
    const { number, lost, lossAge } = attached;
    if (number === known) return;
    const hasLost = known > 0 && lost > known;
    this.number = number;
    this.lost = lost;
    if (hasLost) this.#lanes.clear();
    for (const commit of this.#relied) {
      if (hasLost || commit.instance < number) this.#relied.delete(commit);
    }
    if (known > 0 || attached.isNew && attached.cause !== "first") {
      this.replacedAt = clock.now();
    }
    if (lost > known) this.lossAt = clock.now() - lossAge;
    this.#report(attached, known > 0, hasLost);
    const failed = (error: unknown): unknown =>
      logger.error(
        `a feature has failed to handle a restart, failover or restore of ${this.#database.title}; restart this server: ${
          describeThrown(error)
        }`,
      );
    // A follower that missed a loss would keep its locks and keys.
    for (const one of [...this.#followers]) callBack(one, [hasLost], failed);
  }

  #report(
    { cause, isNew }: Attached,
    wasAttached: boolean,
    hasLost: boolean,
  ): void {
    const { logger } = this.#context;
    const { title } = this.#database;
    const isUsual = cause === "first" || cause === "restart";
    if (!wasAttached && (isUsual || !isNew)) return;
    this.changes++;
    if (hasLost || !wasAttached && cause === "restore") this.losses++;
    if (hasLost) {
      logger.error(
        `${title} has gone back in time, as after a restore or a failover to an asynchronous replica. Acknowledged writes, jobs and locks may be lost, and finished jobs may run again. This server gives up its locks, reloads its objects, and continues with higher tokens`,
      );
    } else if (wasAttached && cause !== "failover") {
      const news = cause === "restore" ? "was moved" : NEWS[cause];
      logger.info(`${title} ${news}, and has all commits of this server`);
    } else logger.warn(`${title} ${NEWS[cause]}`);
  }
}
