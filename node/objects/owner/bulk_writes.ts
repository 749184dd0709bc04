/**
 * Replaces whole keys of a frozen partition without loading them. To load, commit and evict an object takes most of the
 * time and the memory of a restore.
 *
 * Only an object can repair a replica that has missed a write. So a key counts as written once all replicas have it, and
 * any other is left to its object.
 */
import type { AntiEntropy } from "../replication/anti_entropy.ts";
import { sizeOf } from "../replication/key_replication.ts";
import type { Quorum } from "../replication/quorum.ts";
import type { WriteNumbers } from "../replication/write_numbers.ts";
import {
  type Answer,
  isDeletion,
  isOk,
  type WholeKey,
} from "../wire/replica.ts";

/** The parts of a partition that {@linkcode BulkWrites} uses. */
export interface BulkContext {
  readonly quorum: Quorum;
  readonly numbers: WriteNumbers;
  readonly antiEntropy: Pick<AntiEntropy, "diverged" | "removed">;
  /** Maximum length of the rows of a change, in bytes. */
  readonly piece: number;
  /** Returns false if a key is in memory or being loaded, or if the partition is being handed off. */
  isFree(key: string): boolean;
}

/** The writes of one partition that pass no object. */
export class BulkWrites {
  /** The writes that are under way. A load must wait for them. The tasks of a restore bound their number. */
  readonly running: Set<Promise<unknown>> = new Set();
  readonly #context: BulkContext;

  constructor(context: BulkContext) {
    this.#context = context;
  }

  /** Writes the keys that it can, and resolves to those. `isCurrent` returns false once the write would come too late. */
  async write(
    keys: readonly WholeKey[],
    isCurrent: () => boolean,
  ): Promise<readonly WholeKey[]> {
    const { quorum, piece, isFree } = this.#context;
    const hosts = quorum.members;
    const isWhole = hosts.every((host) =>
      quorum.isAlive(host) && !quorum.failing.has(host)
    );
    if (!isWhole || !quorum.isOpen) return [];
    const chosen = keys.filter(({ key, rows }) =>
      isFree(key) && sizeOf(rows) <= piece
    );
    const done = this.#store(hosts, chosen, isCurrent);
    this.running.add(done);
    return await done.finally(() => this.running.delete(done));
  }

  /** Resolves to the keys that all hosts have stored. */
  async #store(
    hosts: readonly string[],
    keys: readonly WholeKey[],
    isCurrent: () => boolean,
  ): Promise<readonly WholeKey[]> {
    const { quorum, numbers, antiEntropy } = this.#context;
    const [host, second] = hosts;
    if (host && !second && keys.length > 0) {
      const answer = await quorum.ask(
        host,
        (replica, term) =>
          replica.insert?.(term, numbers.next(), keys) ??
            Promise.resolve("behind"),
      );
      if (isOk(answer)) return keys;
      if (!isCurrent()) return [];
    }
    const isStored = await Promise.all(
      keys.map((one) => this.#replace(hosts, one)),
    );
    // A replica that was added meanwhile may lack the keys.
    const stored = keys.filter((_, at) =>
      isStored[at] && quorum.members === hosts
    );
    if (stored.length < keys.length) antiEntropy.diverged();
    return stored;
  }

  /** Resolves to true if all hosts have stored a key. */
  async #replace(
    hosts: readonly string[],
    { key, size, alarm, rows }: WholeKey,
  ): Promise<boolean> {
    const { quorum, numbers, antiEntropy } = this.#context;
    const version = [quorum.epoch, numbers.next()] as const;
    const head = { version, size, alarm };
    const change = quorum.prepare({
      key,
      from: null,
      head,
      rows,
      piece: 0,
      isLast: true,
    }, sizeOf(rows));
    const stored = await Promise.all(
      hosts.map((host) =>
        new Promise<Answer<true>>((resolve) =>
          quorum.write(host, change, resolve)
        )
      ),
    );
    if (!stored.every(isOk)) return false;
    if (!isDeletion(head) || quorum.members !== hosts) return true;
    const removed = await Promise.all(
      hosts.map((host) =>
        quorum.ask(host, (replica, term) => replica.forget(term, key, version))
      ),
    );
    antiEntropy.removed();
    return removed.every(isOk);
  }
}
