/**
 * The order in which waiting jobs start: by priority, then by age. Some wait for their time, and some for
 * their key. With `fair`, that order holds within each tenant.
 */
import type { Entry } from "./entry.ts";
import type { GroupLimits } from "./group_limits.ts";
import type { Keys } from "./keys.ts";
import { BY_DUE, BY_TURN, Order } from "./order.ts";
import { JOB_WEIGHT } from "./sizes.ts";
import type { Tenants } from "./tenants.ts";

/** The waiting jobs. */
export class ReadyQueue {
  /** The ready jobs that are not blocked, unless `tenants` has them. */
  readonly turns = new Order(BY_TURN);
  tenants: Tenants | null = null;
  readonly delays = new Order(BY_DUE);
  /** Weight of the suspects that `peek` has last passed, if only cold jobs follow them; otherwise 0. */
  passedInVain = 0;
  readonly #keys: Keys;
  readonly #groups: GroupLimits;
  readonly #moved: (entry: Entry) => void;
  /** The suspects that `peek` has passed; `null` outside of `withoutSuspects`. */
  #passed: Entry[] | null = null;

  /** `moved` is called with each job that gets another place. */
  constructor(keys: Keys, groups: GroupLimits, moved: (entry: Entry) => void) {
    this.#keys = keys;
    this.#groups = groups;
    this.#moved = moved;
  }

  /** Time at which the next delayed job is due, in ms since 1970. `Infinity` if none is known. */
  get nextDue(): number {
    return this.delays.first?.due ?? Infinity;
  }

  /** Returns the order that holds a waiting job. */
  orderOf({ place, key, isRetry, tenant }: Entry): Order<Entry> {
    if (place === "blocked") return this.#keys.get(key).lane(isRetry);
    if (place === "delayed") return this.delays;
    return this.tenants?.get(tenant ?? "") ?? this.turns;
  }

  /** Lets tenants take turns from now on. */
  share(tenants: Tenants): void {
    const { turns } = this;
    this.tenants = tenants;
    turns.horizon.cold = 0;
    for (let next = turns.first; next; next = turns.first) {
      turns.shift();
      this.orderOf(next).admit(next);
    }
  }

  /** The order from which the next job starts. */
  get #current(): Order<Entry> {
    return this.tenants?.current ?? this.turns;
  }

  /** Adds a job that is `ready` or `delayed`, and chooses its place. */
  add(entry: Entry): void {
    if (entry.status === "delayed") return this.delays.add(entry);
    if (entry.key !== "" && this.#keys.blocksAtOnce(entry)) {
      this.#keys.block(entry);
      this.#moved(entry);
    } else this.addTurn(entry);
  }

  /** Adds a ready job without asking its key. */
  addTurn(entry: Entry): void {
    entry.place = "ready";
    this.orderOf(entry).add(entry);
    this.#moved(entry);
  }

  /** Notes that a job no longer waits. */
  remove(entry: Entry): void {
    this.orderOf(entry).forget();
    // The next job of its tenant may have another group.
    this.tenants?.release(entry.tenant ?? "");
    if (entry.key !== "") this.#keys.leaveReady(entry);
  }

  /** Removes the next job that is due, and returns it. */
  takeDue(now: number): Entry | undefined {
    const entry = this.delays.first;
    if (!entry || entry.due > now) return undefined;
    this.delays.shift();
    return entry;
  }

  /** Returns the job that starts next; `undefined` if none may, or if a cold one may come first. */
  peek(): Entry | undefined {
    const keys = this.#keys;
    while (keys.review()) {
      const turns = this.#current;
      const next = turns.first;
      if (!next) return undefined;
      if (next.key !== "" && !keys.admits(next)) {
        turns.shift();
        keys.block(next);
        this.#moved(next);
      } else if (this.#groups.holds(next)) {
        // No job can pass it until the index of tenants is rebuilt.
        if (!this.tenants) return undefined;
        this.tenants.hold(next.tenant ?? "");
      } else if (next.isSuspect && this.#passed) {
        turns.shift();
        this.#passed.push(next);
      } else return next;
    }
    return undefined;
  }

  /** Calls a function for which `peek` passes suspects. They keep their turns. */
  withoutSuspects<T>(use: () => T): T {
    const passed: Entry[] = this.#passed = [];
    try {
      return use();
    } finally {
      this.#passed = null;
      this.passedInVain = this.#current.needsRead
        ? passed.reduce((sum, { size }) => sum + JOB_WEIGHT + size, 0)
        : 0;
      for (const entry of passed) this.orderOf(entry).add(entry);
    }
  }
}
