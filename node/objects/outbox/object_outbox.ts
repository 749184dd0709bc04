/** The items that an object has published, until their targets have them. `README.md` has the protocol. */
import { backoff } from "@devts/routing/internal";
import { quoted } from "../../common/options.ts";
import { propertiesOf } from "../../common/properties.ts";
import { reasonOf } from "../../errors.ts";
import type { KeyStore } from "../owner/key_store.ts";
import { RESERVED } from "../reserved_rows.ts";
import { MAX_ENTRIES, type Offer, type Sender } from "./sender.ts";

/** Name of the row with the {@linkcode Alarms}. A key has it while it has items. */
const ALARMS = `${RESERVED}outbox`;
/** Begins the names of the items, in format 1. The name of their target follows. */
const ITEMS = `${RESERVED}outbox1/`;
/** Name of the row with the position of the last item that a backup has. */
const SAVED = `${RESERVED}saved`;

/** Maximum number of items in the outbox of an object. */
const MAX_ITEMS = 100_000;
/** Length of its items from which it takes no further one, in bytes. They must leave room for the rows of the application. */
const MAX_BYTES = 128 * 2 ** 20;
/** Shortest and longest time after which the alarm sends what is left, in ms. */
const MIN_RETRY = 1_000;
const MAX_RETRY = 30_000;

/** A key has one stored alarm, which is the earlier of these two times, in ms since 1970. */
interface Alarms {
  /** The alarm of the application; 0 if it has none. */
  readonly own: number;
  readonly retry: number;
  /** Number of retries since an item was last sent. */
  readonly failures: number;
}

interface OwnOffer extends Offer {
  /** Settles once `remove` has deleted its rows in memory, or has left them. The next offer waits for that. */
  deleted?: Promise<boolean>;
  /** Returns true if the last check of the lease still counts. On a slow storage, a lease ends before it arrives. */
  isConfirmed?: () => boolean;
}

/** The object of an outbox. */
export interface Source {
  readonly title: string;
  readonly store: KeyStore;
  readonly signal: AbortSignal;
  /** Resolves once all changes so far are committed, or to false if the object has ended before. */
  committed(): Promise<boolean>;
}

/** The dependencies of an {@linkcode ObjectOutbox}. */
export interface OutboxContext {
  readonly wallClock: () => number;
  readonly quorum: { hasLease(): boolean; confirm(): Promise<unknown> };
  /** The instance of the database, if that is the storage. */
  readonly instance?: { readonly number: number } | undefined;
  senderOf(target: string): Sender | undefined;
  /** Is called when an empty outbox gets an item. */
  published(): void;
  /** Counts and logs that items could not be sent. */
  outboxFailed(message: string): void;
}

/** The outbox of an object in memory. */
export class ObjectOutbox {
  readonly #source: Source;
  readonly #context: OutboxContext;
  /** The targets to which items are under way. */
  readonly #sending = new Set<string>();
  #count: number;
  #bytes: number;
  #retry: number;
  #failures: number;

  /** Returns true if the rows of a key have items. */
  static isIn(store: KeyStore): boolean {
    return store.bytesOf(ALARMS) !== null;
  }

  /** Notes that a backup has the present items of a key. Their targets then keep their receipts. */
  static markSaved(store: KeyStore): void {
    if (!ObjectOutbox.isIn(store)) return;
    const last = store.names(ITEMS, {}).map(positionOf).sort().at(-1);
    if (last !== undefined) store.set(SAVED, last);
  }

  constructor(source: Source, context: OutboxContext) {
    this.#source = source;
    this.#context = context;
    const stored = source.store.get<Alarms>(ALARMS);
    const rows = stored ? source.store.names(ITEMS, {}) : [];
    this.#count = rows.length;
    this.#bytes = this.#lengthOf(rows);
    this.#retry = stored?.retry ?? 0;
    this.#failures = stored?.failures ?? 0;
  }

  /** `true` while items are under way. */
  get isSending(): boolean {
    return this.#sending.size > 0;
  }

  /** Returns the alarm of the application in a key that has this stored one. */
  ownAlarm(stored: number): number {
    const own = this.#source.store.get<Alarms>(ALARMS)?.own ?? 0;
    // An owner of 0.4.0 takes the stored alarm for that of the application, and may have fired or changed it.
    const isKept = stored === this.storedAlarm(own);
    if (isKept || stored === 0 && own > this.#retry) return own;
    return stored;
  }

  /** Returns the alarm that the key stores, if the application has this one. */
  storedAlarm(own: number): number {
    if (this.#count === 0) return own;
    return own > 0 ? Math.min(own, this.#retry) : this.#retry;
  }

  /** Stores both alarms. Is called before each write of the key. */
  save(own: number): void {
    const { store } = this.#source;
    if (this.#count === 0) {
      store.delete(SAVED);
      return void store.delete(ALARMS);
    }
    const stored = store.get<Alarms>(ALARMS);
    if (stored?.own === own && stored.retry === this.#retry) return;
    store.set(ALARMS, { own, retry: this.#retry, failures: this.#failures });
  }

  /** Adds an item to the changes of this moment: see `KeyedObject.publish`. */
  add(to: unknown, data: unknown, options: unknown = {}): void {
    const { title, store } = this.#source;
    const { name } = propertiesOf(to);
    if (typeof name !== "string") {
      throw new TypeError(
        `Cannot publish from ${title}: pass a queue or a topic first, as node.use() returns it, not ${
          quoted(to)
        }`,
      );
    }
    const what = `Cannot publish from ${title} to "${name}": `;
    const sender = this.#context.senderOf(name);
    if (!sender) throw new TypeError(what + NO_TARGET);
    if (this.#count >= MAX_ITEMS || this.#bytes >= MAX_BYTES) {
      throw new RangeError(
        `${what}its outbox is full, as ${this.#count} items of ${
          this.#bytes >> 20
        } MiB are not yet sent; publish less at a time, or see in the log why they wait`,
      );
    }
    const item = sender.target.encode(what, data, options);
    const row = store.append(prefixOf(name), [sender.newId(), item]);
    // An evicted object stores nothing.
    const bytes = store.bytesOf(row);
    if (bytes === null) return;
    this.#bytes += bytes.length;
    if (this.#count++ === 0) {
      this.#planRetry(0);
      this.#context.published();
    }
    store.undo.add(() => {
      this.#bytes -= bytes.length;
      this.#count--;
    });
    store.undo.whenKept(() => this.#send(name));
  }

  /** Sends what is left, if its time has come. Is called at each alarm of the key. */
  fire(own: number): void {
    const { store } = this.#source;
    if (this.#count === 0 || this.#retry > this.#context.wallClock()) return;
    this.#planRetry(this.#failures + 1);
    this.save(own);
    for (const name of new Set(store.names(ITEMS, {}).map(targetOf))) {
      this.#send(name);
    }
  }

  #lengthOf(rows: readonly string[]): number {
    const { store } = this.#source;
    return rows.reduce(
      (sum, row) => sum + (store.bytesOf(row)?.length ?? 0),
      0,
    );
  }

  #planRetry(failures: number): void {
    this.#failures = failures;
    const wait = backoff(failures, MIN_RETRY, MAX_RETRY);
    this.#retry = Math.ceil(this.#context.wallClock() + wait);
  }

  /** Sends all items for a target, in order. */
  async #send(name: string): Promise<void> {
    if (this.#sending.has(name)) return;
    const source = this.#source;
    const { quorum } = this.#context;
    this.#sending.add(name);
    try {
      // The method that has published may publish more.
      await Promise.resolve();
      for (;;) {
        while (source.store.undo.isParked) await Promise.resolve();
        const offer = this.#offer(name);
        if (!offer) return;
        // Nobody may see what a failover could undo.
        if (!await source.committed()) return;
        const sender = this.#context.senderOf(name);
        if (!sender) throw new Error(NO_TARGET);
        const { view } = sender;
        if (!quorum.hasLease()) await quorum.confirm();
        offer.isConfirmed = () => sender.view === view;
        await sender.send(offer).finally(() => offer.deleted);
      }
    } catch (error) {
      if (source.signal.aborted) return;
      this.#context.outboxFailed(
        `${this.#count} items of ${source.title} wait in its outbox, as it cannot publish to "${name}": ${
          reasonOf(error)
        }`,
      );
    } finally {
      this.#sending.delete(name);
    }
  }

  /** Returns the next items for a target; `null` if there are none, or the object has ended. */
  #offer(name: string): OwnOffer | null {
    const source = this.#source;
    const { store, signal } = source;
    const prefix = prefixOf(name);
    // Decoding copies an item, so only those that fit into a delivery are read.
    let room = this.#context.senderOf(name)?.target.maxBytes ?? 0;
    const over = store.names(prefix, { first: MAX_ENTRIES }).findIndex((row) =>
      (room -= store.bytesOf(row)?.length ?? 0) < 0
    );
    const rows = store.entries<[id: string, item: unknown]>(prefix, {
      first: over < 0 ? MAX_ENTRIES : Math.max(1, over),
    });
    if (rows.length === 0 || signal.aborted) return null;
    const instance = this.#context.instance?.number;
    const offer: OwnOffer = {
      entries: rows.map(([row, [id, item]]) => {
        return { id, item, size: store.bytesOf(row)?.length ?? 0 };
      }),
      isCurrent: () =>
        !signal.aborted &&
        (offer.isConfirmed?.() || this.#context.quorum.hasLease()),
      isSaved: () =>
        positionOf(rows[0]?.[0] ?? "") <= (store.peek<string>(SAVED) ?? ""),
      remove: (count) => {
        const taken = rows.slice(0, count).map(([row]) => row);
        return (offer.deleted = this.#delete(taken, instance)).then(
          (isDeleted) => isDeleted && source.committed(),
          () => false,
        );
      },
    };
    return offer;
  }

  /** Deletes items that their target has committed. Resolves to false if they stay, as that commit may be lost. */
  async #delete(
    rows: readonly string[],
    sentOn: number | undefined,
  ): Promise<boolean> {
    const { store, signal } = this.#source;
    const { instance, quorum } = this.#context;
    // A node notices only the loss of its own commits, so it makes one after that of the target.
    if (instance) await quorum.confirm();
    while (store.undo.isParked) await Promise.resolve();
    if (signal.aborted || instance?.number !== sentOn) return false;
    this.#bytes -= this.#lengthOf(rows);
    for (const row of rows) store.delete(row);
    this.#count -= rows.length;
    this.#failures = 0;
    return true;
  }
}

const NO_TARGET =
  "this node has no queue or topic of that name; call node.use() for it on every node that has these objects";

function prefixOf(target: string): string {
  return `${ITEMS}${encodeURIComponent(target)}/`;
}

/** Returns a string that sorts the items of a key by their age. */
function positionOf(row: string): string {
  return row.slice(row.lastIndexOf("/") + 1);
}

function targetOf(row: string): string {
  return decodeURIComponent(row.slice(ITEMS.length, row.lastIndexOf("/")));
}
