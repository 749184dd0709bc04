/** The keys that the replicas of a partition miss, until they are repaired. */
import type { Quorum } from "./quorum.ts";

/** Number of keys from which on all keys of a host are compared. */
const MAX_MISSING = 10_000;

/** The keys that a replica misses. */
export interface Missing {
  /** The keys, or some of them if `isAll` is true. */
  readonly keys: Set<string>;
  /** `true` if all keys have to be compared. */
  isAll: boolean;
}

/** The keys that hosts miss. */
export class MissingKeys {
  readonly #quorum: Quorum;
  readonly #hosts = new Map<string, Missing>();

  constructor(quorum: Quorum) {
    this.#quorum = quorum;
    this.follow([]);
  }

  /** Returns true if no host misses anything. */
  get isEmpty(): boolean {
    return this.#hosts.size === 0;
  }

  /** Returns true if a host that answers may miss something. */
  get isRepairable(): boolean {
    for (const host of this.#hosts.keys()) {
      if (this.#quorum.isAlive(host)) return true;
    }
    return false;
  }

  /** Returns true if a host may miss something. */
  has(host: string): boolean {
    return this.#hosts.has(host);
  }

  /** Adds keys that a host misses. With `isAll`, it may miss others, too. */
  add(host: string, keys: Iterable<string>, isAll = false): void {
    if (!this.#quorum.members.includes(host)) return;
    const missing = this.#hosts.getOrInsertComputed(host, () => ({
      keys: new Set(),
      isAll,
    }));
    missing.isAll ||= isAll;
    for (const key of keys) {
      if (missing.keys.size < MAX_MISSING) missing.keys.add(key);
      else if (!missing.keys.has(key)) missing.isAll = true;
    }
  }

  /** Follows a change of the hosts: new ones miss everything. */
  follow(before: readonly string[]): void {
    const { members } = this.#quorum;
    for (const host of members) {
      if (!before.includes(host)) this.add(host, [], true);
    }
    for (const host of this.#hosts.keys()) {
      if (!members.includes(host)) this.#hosts.delete(host);
    }
  }

  /**
   * Returns what the hosts that answer miss, and forgets it. Of a host that could not store anything, that is
   * one key, another one each time: it shows whether the host can again.
   */
  take(): ReadonlyMap<string, Missing> {
    const taken = new Map<string, Missing>();
    const { failing } = this.#quorum;
    for (const [host, missing] of this.#hosts) {
      if (!this.#quorum.isAlive(host)) continue;
      const [key] = failing.has(host) ? missing.keys : [];
      if (key === undefined) {
        failing.delete(host);
        taken.set(host, missing);
        this.#hosts.delete(host);
      } else {
        failing.set(host, key);
        taken.set(host, { keys: new Set([key]), isAll: false });
        missing.keys.delete(key);
        if (missing.keys.size === 0 && !missing.isAll) this.#hosts.delete(host);
      }
    }
    return taken;
  }
}
