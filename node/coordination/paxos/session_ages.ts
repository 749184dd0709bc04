import { PREFIX } from "../keys.ts";
import type { Table } from "../table.ts";

/** A version of a session, and the time since which a proposer knows it. */
interface Seen {
  readonly version: number;
  readonly at: number;
}

/**
 * The ages of all sessions in a table. The proposer sees each renewal, so it can say for how long a
 * session has not been renewed, also to a node that asks only once.
 */
export class SessionAges {
  readonly #seen: ReadonlyMap<string, Seen>;

  constructor(seen: ReadonlyMap<string, Seen> = new Map()) {
    this.#seen = seen;
  }

  /**
   * Returns the ages in a later state. `at` is a time at which its sessions already had their
   * versions. Use the result only if a majority accepts the state: otherwise another change may
   * get the same version.
   */
  next(table: Table, at: number): SessionAges {
    const seen = new Map<string, Seen>();
    for (const key of table.keys(PREFIX.session)) {
      const { version } = table.get(key);
      const before = this.#seen.get(key);
      seen.set(key, before?.version === version ? before : { version, at });
    }
    return new SessionAges(seen);
  }

  /** Returns the time for which a key has had its version, in ms; 0 if it is not known. */
  of(key: string, version: number, now: number): number {
    const seen = this.#seen.get(key);
    return seen?.version === version ? Math.max(0, now - seen.at) : 0;
  }
}
