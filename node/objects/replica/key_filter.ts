/**
 * The first call of a new key, such as a session or a run of a workflow, would ask the database only to learn that the
 * key is missing. A Bloom filter of each partition knows that, as nobody but the owner writes in its epoch.
 *
 * The filter has every key that the owner has sent in this epoch. Once it also has all that were stored before, a key
 * that it lacks is missing. Misses pay for reading those, a page at a time.
 */
import { hashPair, hashText } from "../../common/hash.ts";
import { isOk, type Replica, type Term } from "../wire/replica.ts";
import { NO_HEAD } from "./rows.ts";

/** Size of a filter in bits, and a seed for each bit that a key sets. With 8,000 keys, 3 % of new ones are still looked up. */
const BITS = 65_536;
const SEEDS = [1, 2, 3];
/** Number of misses before the first page of stored keys, and before each further one. */
const FIRST_MISSES = 2;
const MISSES_PER_PAGE = 16;
/** Number of stored keys from which a filter would be too full to help. */
const MAX_STORED = 24_000;

/** The keys of one partition in one epoch. */
class KeyFilter {
  readonly epoch: number;
  readonly #bits = new Uint8Array(BITS / 8);
  /** The last stored key that was read, and their number. */
  #after = "";
  #stored = 0;
  #isComplete = false;
  #isReading = false;
  #missesLeft = FIRST_MISSES;

  constructor(epoch: number) {
    this.epoch = epoch;
  }

  add(key: string): void {
    for (const bit of bitsOf(key)) {
      this.#bits[bit >> 3] = (this.#bits[bit >> 3] ?? 0) | 1 << bit % 8;
    }
  }

  /** Lets every key count as present. */
  fill(): void {
    this.#bits.fill(255);
  }

  /** Returns true if a key is certain to be missing. Lists leave out the empty key. */
  lacks(key: string): boolean {
    return this.#isComplete && key !== "" &&
      bitsOf(key).some((bit) => !((this.#bits[bit >> 3] ?? 0) & 1 << bit % 8));
  }

  /** Notes that the replica has lacked a key, and reads stored keys if that has happened often. */
  async missed(replica: Replica, term: Term): Promise<void> {
    const isFutile = this.#isComplete || this.#stored >= MAX_STORED;
    if (isFutile || this.#isReading || --this.#missesLeft > 0) return;
    this.#isReading = true;
    this.#missesLeft = MISSES_PER_PAGE;
    // Only an empty page shows the end.
    for (let pages = this.#stored === 0 ? 2 : 1; pages > 0; pages--) {
      const page = await replica.list(term, "", this.#after);
      if (!isOk(page)) break;
      for (const [key] of page.ok) this.add(this.#after = key);
      this.#stored += page.ok.length;
      this.#isComplete = page.ok.length === 0;
      if (this.#isComplete) break;
    }
    this.#isReading = false;
  }
}

function bitsOf(key: string): number[] {
  // A database stores only well-formed text.
  const hash = hashText(key.toWellFormed());
  return SEEDS.map((seed) => hashPair(hash, seed) % BITS);
}

/** Returns the only replica of some partitions, with fewer questions about keys that are missing. */
export function withKeyFilters(replica: Replica): Replica {
  /** At most one for each partition. */
  const filters = new Map<number, KeyFilter>();
  /** Returns `null` for an epoch that has ended. */
  const filterOf = ({ partition, epoch }: Term): KeyFilter | null => {
    const known = filters.get(partition);
    if (known && known.epoch >= epoch) {
      return known.epoch === epoch ? known : null;
    }
    const filter = new KeyFilter(epoch);
    filters.set(partition, filter);
    return filter;
  };
  return {
    ...replica,
    async head(term, key) {
      const filter = filterOf(term);
      if (filter?.lacks(key)) return { ok: NO_HEAD };
      const answer = await replica.head(term, key);
      if (isOk(answer) && answer.ok.version[0] === 0) {
        filter?.missed(replica, term);
      }
      return answer;
    },
    async insert(term, n, keys) {
      // The epoch ends with the restore, so it would not pay to add each key.
      filterOf(term)?.fill();
      return await replica.insert?.(term, n, keys) ?? "behind";
    },
    write(changes) {
      for (const { term, key } of changes) filterOf(term)?.add(key);
      return replica.write(changes);
    },
  };
}
