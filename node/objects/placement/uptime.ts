/**
 * A client cannot retry while a feature is down, so that time must not age idempotency keys and the ids of
 * messages. They expire by a clock that stops during an outage. Afterwards it lags behind the time of day for a
 * **grace period**, which is as long as the outage, and at most 10 minutes. Then it catches up.
 *
 * A clean stop is no outage: it has answered its calls, and a daily script may use the same id in each run. An exit
 * with code 0 counts as such a stop, if it was that of the only host, and its storage has recorded it.
 *
 * The ids of jobs and runs expire by the time of day, as applications reuse them on purpose after `keep`.
 *
 * Each owner keeps that clock. The table of partitions carries it through handoffs and restarts: owners add it to each
 * change of the table. After a crash of all owners, the time since that change counts as part of the outage, so ids
 * only ever stay longer. To bound that time, owners renew the record in a grace period, and always if their class
 * stores expired ids.
 */
import type { Scope } from "../../behaviours/scope.ts";
import { majorityHas } from "../../common/majority.ts";
import { sharedTimers } from "../../common/shared_timers.ts";
import { isUnderTestClock } from "../../common/timed_work.ts";
import type { Grace } from "../api/keyed_object.ts";
import { isRestoring } from "./freeze.ts";
import type { Placement } from "./placement.ts";
import type { SharedTable } from "./shared_table.ts";
import { type ObjectTable, type Served, servedAt } from "./table.ts";
import type { Quorum } from "../replication/quorum.ts";

/** Longest grace period, in ms. */
const MAX_GRACE = 600_000;
/** Interval of the checks, in ms. */
const CHECK = 5_000;
/** Time without a check that shows that the process was stopped, in ms. */
const STALL = 3 * CHECK;
/** Age at which the record in the table is renewed, and the same in a grace period, in ms. */
const RENEW = 300_000;
const RENEW_IN_GRACE = 60_000;
/** Lead of a record that shows that the time of day was set back, in ms. */
const MAX_SKEW = 60_000;

/** What an {@linkcode Uptime} needs. */
export interface UptimeContext {
  readonly scope: Pick<Scope, "clock" | "wallClock" | "signal">;
  readonly table: Pick<SharedTable, "current" | "change">;
  readonly owned: ReadonlyMap<number, { readonly quorum: Quorum }>;
}

type Liveness = Pick<
  Placement,
  | "isAlive"
  | "runsApart"
  | "isCutOff"
  | "hostsOf"
  | "followsCleanExit"
  | "isShared"
>;

/** Returns a record after a time without an outage. */
function advanced(last: Served, now: number): Served {
  const passed = Math.max(0, now - last.at);
  const at = last.at + passed;
  return {
    ...last,
    at,
    expired: now < last.until ? last.expired + passed : at,
  };
}

/** The outages of a feature, as one of its hosts knows them. */
export class Uptime implements Grace {
  readonly #context: UptimeContext;
  readonly #placement: Liveness;
  /** `null` while this host owns nothing. */
  #served: Served | null = null;
  /** `true` if this host has noticed an outage that has not ended. */
  #isDown = false;
  /** `true` from a start after a clean exit until this host owns a partition. */
  #followsCleanExit: boolean;
  /** Time of the last check on the monotonic clock, in ms. */
  #checkedAt = 0;
  /** The partitions of the last check, and one of them for each owner. */
  #samples: Record<"of" | "entries", ObjectTable["partitions"]> | null = null;
  #renewal: Promise<unknown> | null = null;

  constructor(context: UptimeContext, placement: Liveness) {
    this.#context = context;
    this.#placement = placement;
    this.#followsCleanExit = placement.followsCleanExit === true;
  }

  left(due: number, now: number): number {
    const isStale = this.#served && now - this.#served.at > STALL;
    if (isStale && !this.#isDown) this.check();
    // The jumps of a test clock are no outage.
    if (!this.#served || isUnderTestClock()) return 0;
    const { at, expired, until } = this.#served;
    if (!this.#isDown) {
      return Math.max(0, Math.min(due + at - expired, until) - now);
    }
    return due <= expired ? 0 : Math.min(MAX_GRACE, Math.max(now - at, CHECK));
  }

  /** Notes that this host gets a partition, which takes no calls until it is open. */
  acquired(): void {
    const now = this.#context.scope.wallClock();
    this.#served = this.#merged(this.#context.table.current, now);
    this.#isDown = true;
    this.#followsCleanExit = false;
  }

  /** Notes that a partition is open. The last one ends the outage. */
  opened(): void {
    const isLast = this.#isDown &&
      this.#context.owned.values().every(({ quorum }) => quorum.isOpen);
    if (isLast) this.check();
  }

  /** Notes whether the feature serves now. */
  check(): void {
    const { scope, table: { current } } = this.#context;
    if (!this.#served || !current) return;
    const [now, before] = [scope.wallClock(), this.#checkedAt];
    this.#checkedAt = scope.clock.now();
    const last = this.#served = this.#merged(current, now);
    if (!this.#isServing(current)) return void (this.#isDown = true);
    if (this.#isDown || this.#checkedAt - before > STALL) {
      const passed = Math.max(0, now - last.at);
      const rest = Math.max(0, last.until - last.at);
      const until = now + Math.min(rest + passed, MAX_GRACE);
      this.#served = { ...last, at: last.at + passed, until };
    } else this.#served = advanced(last, now);
    this.#isDown = false;
  }

  /** Adds what this host knows to a change of the table. */
  amend(table: ObjectTable, before: ObjectTable | null): ObjectTable {
    this.check();
    const now = this.#context.scope.wallClock();
    const served = this.#merged(table, now);
    const wasStopped = before && !before.freeze && !table.freeze &&
      (this.#followsCleanExit && before.hosts.length === 1 ||
        before.partitions.every(({ owner, last }) =>
          owner === "" && last !== ""
        ));
    return { ...table, served: wasStopped ? advanced(served, now) : served };
  }

  /** Checks the feature and renews its record at intervals, until it closes. */
  run(storesExpiredIds: boolean): void {
    const { clock, signal } = this.#context.scope;
    const timers = sharedTimers(clock);
    const tick = (): void => {
      cancel = timers.after(CHECK, tick);
      if (this.#context.owned.size === 0) {
        this.#served = null;
        this.#isDown = false;
      }
      this.check();
      this.#renew(storesExpiredIds ? RENEW : Infinity);
    };
    if (signal.aborted) return;
    let cancel = timers.after(CHECK, tick);
    signal.addEventListener("abort", () => cancel());
  }

  #renew(usualAge: number): void {
    const { table } = this.#context;
    const own = this.#served;
    if (!own || this.#isDown) return;
    const age = own.at < own.until ? RENEW_IN_GRACE : usualAge;
    const isOld = (one: ObjectTable | null): boolean =>
      Math.abs(own.at - (one?.served?.at ?? -Infinity)) >= age;
    if (!isOld(table.current)) return;
    this.#renewal ??= table
      .change((newest) => newest && isOld(newest) ? { ...newest } : null)
      .finally(() => this.#renewal = null);
  }

  /** Returns the later times of this host and of a table. A restore sets the clock back to that of its backup. */
  #merged(table: ObjectTable | null, now: number): Served {
    const own = isRestoring(table?.freeze ?? null) ? null : this.#served;
    const [a = servedAt(now), b = a] = [own, table?.served]
      .flatMap((one) => one && one.at <= now + MAX_SKEW ? [one] : []);
    return {
      at: Math.max(a.at, b.at),
      expired: Math.max(a.expired, b.expired),
      until: Math.max(a.until, b.until),
    };
  }

  /** Returns true if all partitions can commit. They share the record, so each one stops the clock. */
  #isServing({ freeze, partitions }: ObjectTable): boolean {
    const placement = this.#placement;
    if (freeze || placement.isCutOff?.()) return false;
    for (const { quorum } of this.#context.owned.values()) {
      if (placement.isShared && quorum.isOpen && quorum.failing.size === 0) {
        continue;
      }
      const works = (host: string): boolean =>
        quorum.isAlive(host) && !quorum.failing.has(host);
      if (!quorum.isOpen || !quorum.majority(works)) return false;
    }
    const runs = (host: string): boolean =>
      placement.isAlive(host) || placement.runsApart(host);
    return this.#distinct(partitions).every((entry) =>
      runs(entry.owner) && majorityHas(placement.hostsOf(entry).copies, runs)
    );
  }

  /** Returns partitions that stand for all. With a shared storage, they differ only in their owners. */
  #distinct(of: ObjectTable["partitions"]): ObjectTable["partitions"] {
    if (!this.#placement.isShared) return of;
    if (this.#samples?.of !== of) {
      const byOwner = new Map(of.map((entry) => [entry.owner, entry]));
      this.#samples = { of, entries: [...byOwner.values()] };
    }
    return this.#samples.entries;
  }
}
