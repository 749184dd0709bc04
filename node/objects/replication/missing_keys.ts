/** The keys that the copies of a partition lack, until they are repaired. */
import type { Quorum } from "./quorum.ts";

/** Number of keys from which on all keys of a host are compared. */
const MAX_MISSING = 10_000;

/** What a host lacks. */
export interface Lack {
  /** The keys, or some of them if `isAll` is true. */
  readonly keys: Set<string>;
  /** `true` if all keys have to be compared. */
  isAll: boolean;
}

/** The keys that hosts lack. */
export class MissingKeys {
  readonly #quorum: Quorum;
  readonly #hosts = new Map<string, Lack>();

  constructor(quorum: Quorum) {
    this.#quorum = quorum;
    this.follow([]);
  }

  /** Returns true if no host lacks anything. */
  get isEmpty(): boolean {
    return this.#hosts.size === 0;
  }

  /** Returns true if a host that answers may lack something. */
  get isRepairable(): boolean {
    for (const host of this.#hosts.keys()) {
      if (this.#quorum.isAlive(host)) return true;
    }
    return false;
  }

  /** Returns true if a host may lack something. */
  has(host: string): boolean {
    return this.#hosts.has(host);
  }

  /** Adds keys that a host lacks. With `isAll`, it may lack others, too. */
  add(host: string, keys: Iterable<string>, isAll = false): void {
    if (!this.#quorum.members.includes(host)) return;
    const lack = this.#hosts.get(host) ?? { keys: new Set(), isAll };
    this.#hosts.set(host, lack);
    lack.isAll ||= isAll;
    for (const key of keys) {
      if (lack.keys.size < MAX_MISSING) lack.keys.add(key);
      else if (!lack.keys.has(key)) lack.isAll = true;
    }
  }

  /** Follows a change of the hosts: new ones lack everything. */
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
   * Returns what the hosts that answer lack, and forgets it. Of a host that could not store anything, that is
   * one key, another one each time: it shows whether the host can again.
   */
  take(): ReadonlyMap<string, Lack> {
    const taken = new Map<string, Lack>();
    const { failing } = this.#quorum;
    for (const [host, lack] of this.#hosts) {
      if (!this.#quorum.isAlive(host)) continue;
      const [key] = failing.has(host) ? lack.keys : [];
      if (key === undefined) {
        failing.delete(host);
        taken.set(host, lack);
        this.#hosts.delete(host);
      } else {
        failing.set(host, key);
        taken.set(host, { keys: new Set([key]), isAll: false });
        lack.keys.delete(key);
        if (lack.keys.size === 0 && !lack.isAll) this.#hosts.delete(host);
      }
    }
    return taken;
  }
}
