/**
 * The workers of a queue, and their jobs. A worker with jobs renews its lease at least once a second. It is
 * lost
 *
 * - at once if its process has exited, or if the same node has restarted;
 * - after its lease if it is silent, as a node that hangs may continue.
 */
import { LeaseTimer } from "../../work/workers/lease_timer.ts";
import type { WorkerName, WorkerRow } from "../rows.ts";

/** Longest interval between two calls of a worker with jobs, in ms. */
export const MAX_INTERVAL = 1_000;

/** A job that a worker has. */
export interface Assignment {
  readonly worker: string;
  readonly node: string;
  /** The key whose limit counts this attempt. */
  readonly key: string;
  /** The same for its group; "" if groups have no limits. */
  readonly group: string;
  /** Time at which the worker got the job, in ms since 1970; 0 if it is unknown. */
  readonly started: number;
}

interface Worker {
  readonly node: string;
  readonly process: string;
  readonly jobs: Map<string, Assignment>;
  lease: LeaseTimer;
}

/** The workers that have jobs. */
export class Workers {
  readonly #now: () => number;
  readonly #lease: number;
  /** The workers by name. */
  readonly #workers = new Map<string, Worker>();
  /** The running jobs by id. */
  readonly #assignments = new Map<string, Assignment>();
  /** Workers whose rows have changed. */
  readonly #changed = new Set<string>();

  constructor(now: () => number, lease: number) {
    this.#now = now;
    this.#lease = lease;
  }

  /** Time until {@linkcode Workers.expired} is due, in ms, or `Infinity`. */
  get nextCheck(): number {
    let next = Infinity;
    for (const { lease } of this.#workers.values()) {
      next = Math.min(next, lease.nextCheck);
    }
    return next - this.#now();
  }

  /** Returns the assignment of a job, if it runs. */
  of(id: string): Assignment | undefined {
    return this.#assignments.get(id);
  }

  /** Returns the ids of the jobs of a worker. */
  jobsOf(name: string): readonly string[] {
    return [...this.#workers.get(name)?.jobs.keys() ?? []];
  }

  /** Returns the number of jobs of a worker. */
  countOf(name: string): number {
    return this.#workers.get(name)?.jobs.size ?? 0;
  }

  /** Gives a job to a worker. */
  add(
    name: string,
    id: string,
    key: string,
    group: string,
    started: number,
  ): void {
    let worker = this.#workers.get(name);
    if (!worker) {
      const [node, process] = parseWorker(name);
      worker = { node, process, jobs: new Map(), lease: this.#leaseOf(name) };
      this.#workers.set(name, worker);
    }
    const assignment = { worker: name, node: worker.node, key, group, started };
    worker.jobs.set(id, assignment);
    this.#assignments.set(id, assignment);
    this.#changed.add(name);
  }

  /** Continues the lease of a worker after its stored silence, in ms. */
  restoreLease(name: string, silence: number): void {
    const worker = this.#workers.get(name);
    if (worker) worker.lease = this.#leaseOf(name, silence);
  }

  /** Takes a job from its worker, and returns its assignment. */
  delete(id: string): Assignment | undefined {
    const assignment = this.#assignments.get(id);
    if (!assignment) return undefined;
    const { worker: name } = assignment;
    this.#assignments.delete(id);
    this.#changed.add(name);
    const worker = this.#workers.get(name);
    worker?.jobs.delete(id);
    if (worker?.jobs.size === 0) this.#workers.delete(name);
    return assignment;
  }

  /** Returns the rows of the workers that have changed. */
  takeChanges(): [name: string, row: WorkerRow][] {
    const changed = [...this.#changed];
    this.#changed.clear();
    return changed.map((name) => {
      const { lease, jobs = [] } = this.#workers.get(name) ?? {};
      const row: (string | number)[] = lease?.silence ? [lease.silence] : [];
      for (const [id, { started }] of jobs) row.push(id, started);
      return [name, row];
    });
  }

  /** Renews the lease of a worker. Returns the workers of earlier processes of its node: they are lost. */
  hear(name: string): string[] {
    const worker = this.#workers.get(name);
    if (!worker) {
      const [node, process] = parseWorker(name);
      // A call of an earlier process may arrive late.
      return this.#find((one) => one.node === node && one.process < process);
    }
    worker.lease.renew(this.#now());
    return [];
  }

  /** Returns the workers whose processes have exited. */
  exited(hasExited: (process: string) => boolean): string[] {
    return this.#find(({ process }) => hasExited(process));
  }

  /** Checks the leases, and returns the workers whose leases have expired. */
  expired(): string[] {
    const now = this.#now();
    return this.#find(({ lease }) => !lease.check(now));
  }

  #leaseOf(name: string, silence = 0): LeaseTimer {
    const onSilence = (): void => void this.#changed.add(name);
    return new LeaseTimer(this.#lease, this.#now(), silence, onSilence);
  }

  #find(isWanted: (worker: Worker) => boolean): string[] {
    return [...this.#workers].filter(([, worker]) => isWanted(worker))
      .map(([name]) => name);
  }
}

/** Returns the parts of the name of a worker. */
export function parseWorker(name: string): WorkerName {
  return JSON.parse(name);
}
