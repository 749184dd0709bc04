/**
 * While a snapshot is open, the database keeps the old versions of all rows, so each write to a busy object or queue
 * costs more than the last. Only the holder of the snapshot can end that, so the log and the metrics name it.
 */
import type { Scope } from "../behaviours/scope.ts";
import { printable } from "../common/printable.ts";
import { warnEvery } from "../common/warnings.ts";
import type { DatabaseBackend, HeldSnapshot } from "./backend.ts";
import type { RosterFollower } from "./roster.ts";

/** Interval of the checks, and of the warnings, in ms. */
const INTERVAL = 30_000;
const WARN_INTERVAL = 600_000;
/** Number of later transactions from which a snapshot does harm. */
const HARMFUL = 5_000;

/** A snapshot that slows down writes. */
export interface OldSnapshot extends HeldSnapshot {
  /** Says so, and what to do. */
  readonly problem: string;
}

/** Watches the oldest snapshot of one database. */
export class SnapshotMonitor implements RosterFollower {
  /** The snapshot that the last two checks have found, if it does harm. */
  old: OldSnapshot | null = null;
  readonly #scope: Pick<Scope, "clock" | "logger">;
  readonly #backend: Pick<DatabaseBackend, "title" | "oldestSnapshot">;
  #last: HeldSnapshot | null = null;
  /** Time of the last check, in ms; `null` before the first heartbeat. */
  #checkedAt: number | null = null;

  constructor(
    scope: Pick<Scope, "clock" | "logger">,
    backend: Pick<DatabaseBackend, "title" | "oldestSnapshot">,
  ) {
    this.#scope = scope;
    this.#backend = backend;
  }

  heard(): void {
    const now = this.#scope.clock.now();
    if (now - (this.#checkedAt ??= now) < INTERVAL) return;
    this.#checkedAt = now;
    // The connection reports outages.
    this.#backend.oldestSnapshot?.().then(
      (held) => this.#found(held),
      () => {},
    );
  }

  #found(held: HeldSnapshot | null): void {
    const isOld = held !== null && held.id === this.#last?.id &&
      held.transactions >= HARMFUL;
    this.#last = held;
    this.old = null;
    if (!isOld) return;
    const problem = printable(
      `${held.holder} has kept a snapshot of ${this.#backend.title} open for ${held.transactions} transactions. Writes to busy objects and queues slow down until it ends. Unless it is a backup, end it`,
    );
    this.old = { ...held, problem };
    warnEvery(this.#scope, WARN_INTERVAL, "snapshot", problem);
  }
}
