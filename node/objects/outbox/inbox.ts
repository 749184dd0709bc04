/**
 * The receiving end of `this.publish()`, in the object of a queue or a topic: it takes each item once.
 * `README.md` has the protocol.
 */
import type { Store } from "../owner/store/key_store.ts";

/** Name of the row with the {@linkcode Generation}. It also begins the names of the receipts. */
const INBOX = "inbox";
const RECEIPTS = `${INBOX}/`;

/** A generation ends after this time in ms, or after this number of ids. */
export const GENERATION_TIME = 10_000;
export const GENERATION_IDS = 20_000;
/** Maximum number of receipts that nobody has confirmed. Each crash of a sender can leave a few. */
const MAX_UNCONFIRMED = 1_000;
/** Number of further generations for which the id of an item in a backup stays: at least a day, below 2,000 items a second. */
const SAVED_GENERATIONS = 8_640;
/** Maximum number of such ids. */
const MAX_SAVED = 100_000;

/** A receipt whose items the sources have deleted. If a backup has some, `saved` has a 1 or a 0 for each counted entry. */
export type Confirmation = readonly [receipt: string, saved: string];

/** What a node sends to a target. */
export interface Delivery<Item> {
  /** The epoch of the target's owner, and the generation, that the node knew before it checked that it owns the sources. */
  readonly epoch: number;
  readonly generation: number;
  readonly entries: readonly (readonly [id: string, item: Item])[];
  readonly confirmed: readonly Confirmation[];
  /** `true` if some entries may have been sent to a server that has not answered. */
  readonly isRepeated?: boolean;
  /** For the ids of paused calls that an operator retries: the `losses` of that pause. */
  readonly resumed?: Readonly<Record<string, number>>;
}

/** The pause of a call that may crash its servers. */
export interface Pause {
  /** Number of servers in a row that were lost while it ran. */
  readonly losses: number;
  /** Time after which to send it again, in ms. */
  readonly time: number;
}

/** The answer to a {@linkcode Delivery}. */
export interface DeliveryResult {
  readonly epoch: number;
  readonly generation: number;
  /** Number of leading entries that the target has now; `null` if it has refused the epoch or the generation. */
  readonly count: number | null;
  /** Names the new ids among them; "" if there are none. */
  readonly receipt: string;
  /** Why it has not taken the next entry, if that entry is the cause. The entries of other sources can still follow. */
  readonly why?: string;
  /** Accompanies `why` if that entry pauses. */
  readonly pause?: Pause;
}

interface Generation {
  readonly number: number;
  /** Time at which it began, in ms since 1970. */
  readonly since: number;
}

/** The ids of a delivery, the generation in which its sender has confirmed it or 0, and the ids that a backup has. */
type Receipt = readonly [
  ids: readonly string[],
  confirmedIn: number,
  saved?: readonly string[],
];

/** The ids that an object has taken from the outboxes of others. */
export class Inbox {
  readonly #store: Store;
  readonly #epoch: number;
  readonly #wallClock: () => number;
  /** The ids of all receipts. */
  readonly #ids = new Set<string>();
  /** Number of ids that this owner has taken in the present generation. */
  #taken = 0;

  /** `epoch` is the `token` of the object. */
  constructor(store: Store, epoch: number, wallClock: () => number) {
    this.#epoch = epoch;
    this.#store = store;
    this.#wallClock = wallClock;
    for (const [ids] of store.list<Receipt>(RECEIPTS)) {
      for (const id of ids) this.#ids.add(id);
    }
  }

  /** Passes the new items to `accept` in order, until it returns false for lack of room. */
  receive<Item>(
    { epoch: knownEpoch, generation: known, entries, confirmed }: Delivery<
      Item
    >,
    accept: (item: Item) => boolean,
  ): DeliveryResult {
    const store = this.#store;
    let generation = store.get<Generation>(INBOX)?.number ?? 1;
    const epoch = this.#epoch;
    const refusal = { epoch, generation, count: null, receipt: "" };
    // The storage may have lost the commits of these items since, or of the deletions that it confirms.
    if (knownEpoch !== epoch) return refusal;
    for (const [name, flags] of confirmed) {
      const [ids, confirmedIn] = store.get<Receipt>(RECEIPTS + name) ?? [];
      if (ids && !confirmedIn) {
        store.set(RECEIPTS + name, [ids, generation, savedOf(ids, flags)]);
      }
    }
    // The ids of an older delivery may be forgotten, and a later generation is from before a restore.
    if (known !== generation && known !== generation - 1) return refusal;
    const fresh: string[] = [];
    let count = 0;
    for (const [id, item] of entries) {
      if (!this.#ids.has(id)) {
        if (!accept(item)) break;
        this.#ids.add(id);
        fresh.push(id);
      }
      count++;
    }
    if (fresh.length === 0) return { epoch, generation, count, receipt: "" };
    const name = store.append(RECEIPTS, [fresh, 0]);
    this.#taken += fresh.length;
    generation = this.#advance();
    return { epoch, generation, count, receipt: name.slice(RECEIPTS.length) };
  }

  /** Begins the next generation if it is time, and returns the present one. */
  #advance(): number {
    const store = this.#store;
    const now = this.#wallClock();
    const last = store.get<Generation>(INBOX);
    const isYoung = last && Math.abs(now - last.since) < GENERATION_TIME;
    if (isYoung && this.#taken < GENERATION_IDS) return last.number;
    const number = (last?.number ?? 0) + 1;
    store.set(INBOX, { number, since: now });
    this.#taken = 0;
    let unconfirmed = 0;
    let savedIds = 0;
    const newestFirst = store.entries<Receipt>(RECEIPTS).reverse();
    for (const [name, [ids, confirmedIn, saved = []]] of newestFirst) {
      const isOver = confirmedIn > 0
        ? confirmedIn <= number - 2
        : ++unconfirmed > MAX_UNCONFIRMED;
      if (!isOver) continue;
      const isKept = saved.length > 0 &&
        confirmedIn + SAVED_GENERATIONS > number &&
        (savedIds += saved.length) <= MAX_SAVED;
      if (isKept && saved.length === ids.length) continue;
      for (const id of ids) this.#ids.delete(id);
      for (const id of isKept ? saved : []) this.#ids.add(id);
      if (isKept) store.set(name, [saved, confirmedIn, saved]);
      else store.delete(name);
    }
    return number;
  }
}

/** Returns the ids of a receipt that a backup may have. If the delivery had duplicates, the flags do not tell which. */
function savedOf(ids: readonly string[], flags: string): readonly string[] {
  if (flags === "") return [];
  return ids.filter((_, at) =>
    flags.length !== ids.length || flags[at] === "1"
  );
}
