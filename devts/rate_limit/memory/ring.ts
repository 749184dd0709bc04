/** Assigns keys to servers by rendezvous hashing: a server that comes or goes moves only its own share. */
import { hashPair, hashText } from "@devts/node/internal";

/** Number of partitions of all keys. The servers are ranked once for each. */
export const PARTITIONS = 256;
/** Number of servers that hold a count: its owner and a backup. */
const REPLICAS = 2;

/** An immutable set of servers. */
export class Ring {
  readonly servers: readonly string[];
  readonly #rankings: (readonly string[] | undefined)[] = [];

  constructor(servers: Iterable<string>) {
    this.servers = [...servers].sort();
  }

  /** Returns the servers of a key in their order of failover. */
  rank(key: string): readonly string[] {
    return this.#ranking(hashText(key) % PARTITIONS);
  }

  /** Returns the servers that hold a key. */
  replicas(key: string): readonly string[] {
    return this.rank(key).slice(0, REPLICAS);
  }

  /** Returns the number of partitions that a server owns. */
  ownedBy(id: string): number {
    return Array.from({ length: PARTITIONS }, (_, i) => this.#ranking(i)[0])
      .filter((owner) => owner === id).length;
  }

  #ranking(partition: number): readonly string[] {
    return this.#rankings[partition] ??= this.servers
      .map((id) => ({ id, score: hashPair(partition, hashText(id)) }))
      .sort((a, b) => b.score - a.score)
      .map(({ id }) => id);
  }
}
