/** What backups and the command line must know about the classes of the built-in features. */
import type { Codec } from "@devts/protocol";
import type { OutboxReader } from "../../database/outbox.ts";
import type { Rows } from "../admin/entries.ts";
import type { AlarmLanes } from "../owner/alarms/alarm_lanes.ts";
import type { ColdLayout } from "../cold/rules.ts";
import type { Item } from "../outbox/addresses.ts";
import type { KeyStore } from "../owner/store/key_store.ts";

/** Rules for a class whose application writes rows at each start, so that its cluster is never quite empty. */
export interface RestoreRules {
  /** The only key that `merge` applies to. Without it, all are. */
  readonly key?: string;
  /** Returns true if a key with these rows holds nothing that a restore could lose. */
  isEmpty(names: readonly string[]): boolean;
  /** Returns the rows that a restore stores in place of the present ones. It is idempotent. It may not get cold rows. */
  merge(present: Rows, restored: Rows, codec: Codec): Rows;
}

/** The rules of a class whose keys can be partly loaded. */
export interface ColdRules extends ColdLayout {
  /** Returns the derived cold rows that `derive` reads. */
  deriveNeeds?(rows: Rows): Iterable<string>;
  /** Adds the derived rows of some cold rows that a restore has stored. It gets each of them once, in order. */
  derive?(store: KeyStore, rows: Rows): void;
}

/** Items that are committed for a class, and still wait in an outbox. `admin/pending.ts` puts them into backups. */
export interface PendingData<T = unknown> {
  /** The key that takes all items, if there is one. */
  readonly key?: string;
  /** Yields the items that wait by now or in a snapshot, in pages and by rising numbers. */
  read(snapshot?: OutboxReader): AsyncIterable<
    readonly (readonly [n: number, key: string, item: T])[]
  >;
  /** Names of the rows of `key` with the numbers of the items that it has taken, and that may still be read. */
  readonly receipts?: readonly string[];
  /** Reports the items that `key` has taken and that may still be read, at once and from then on. Returns a function that ends this. */
  watch?(
    store: KeyStore,
    taken: (numbers: readonly number[]) => void,
  ): () => void;
  /** Adds what `add` must know of `some` rows of `key` to the `saved` ones, by default of these. Together, its calls get all rows that are in memory. */
  prepare?(saved: Map<string, Uint8Array>, some?: Rows): void;
  /** Returns the cold row that `add` reads for an item. */
  needs?(item: T): string | undefined;
  /** Adds items to the rows or the outbox of a restored key, and returns its new alarm, if any. Without `key`, it must be idempotent. */
  add(
    store: KeyStore,
    items: readonly T[],
    post: (items: readonly Item[]) => void,
  ): number | null;
}

/** Lets the key of {@linkcode RestoreRules} keep the keys that it names, while a backup without a snapshot reads them. */
export interface BackupPins {
  /** Is called before that key is read. `now` is in ms since 1970. */
  begin(store: KeyStore, backup: string, now: number): void;
  /** Is called after each read of any key. Throws if the backup may have missed one. */
  renew(store: KeyStore, backup: string, now: number, isLast: boolean): void;
}

/** The traits of a built-in class. The command line does not call its methods, as they check no arguments. */
export interface Traits {
  /** `true` if the data is short-lived, and no part of a backup. */
  readonly isTransient?: boolean;
  /**
   * The methods whose results are never stored, so a retry runs them again. Any other method that awaits has its
   * result stored if the object changes meanwhile.
   */
  readonly idempotent?: ReadonlySet<string>;
  /** The methods that bring new work of the application. Their calls pass the gate of their node, with an order or without. */
  readonly admitted?: ReadonlyMap<string, "ordered" | "unordered">;
  /**
   * Returns true if the caller of a synchronous method can do without its result. `null` is stored instead, so that is
   * what a retry gets. The method still runs only once.
   */
  readonly isDispensable?: (
    method: string,
    args: readonly unknown[],
    result: unknown,
  ) => boolean;
  /** `true` if ids stay stored for long after they have expired, so that a crash must not bring them back. */
  readonly storesExpiredIds?: boolean;
  /** `true` if its objects have a log. */
  readonly hasLog?: boolean;
  /** Lets its keys be partly loaded. */
  readonly cold?: ColdRules;
  readonly lanes?: AlarmLanes;
  readonly restore?: RestoreRules;
  /** Returns the value that a restore stores for a row, if that differs from the one in the file. */
  readonly restoreRow?: (
    name: string,
    value: Uint8Array,
    codec: Codec,
  ) => Uint8Array | undefined;
  /** Returns the value that takes the place of a row whose only replica is damaged. Without one, its key cannot be loaded. */
  readonly replaceDamaged?: (name: string) => Uint8Array | undefined;
  readonly pending?: PendingData;
  readonly pins?: BackupPins;
}

const all = new WeakMap<object, Traits>();

/** Marks a class as built in, and returns it. */
export function builtIn<C extends object>(Class: C, traits: Traits = {}): C {
  all.set(Class, traits);
  return Class;
}

/** Returns the traits of a class; `undefined` for one of the application. */
export function traitsOf(Class: object): Traits | undefined {
  return all.get(Class);
}

/** Names a static field with the traits that classes of the application inherit from a base class of devts. */
export const INHERITED: unique symbol = Symbol("inherited");

/** Returns the traits that say how the keys of a class are stored, whether it is built in or not. */
export function storedTraitsOf(Class: object): Traits | undefined {
  return all.get(Class) ?? Reflect.get(Class, INHERITED);
}
