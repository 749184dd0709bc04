/** What backups and the command line must know about the classes of the built-in features. */
import type { Codec } from "@devts/protocol";
import type { KeyEntry, Rows } from "./admin/entries.ts";
import type { AlarmLanes } from "./owner/alarm_lanes.ts";
import type { ColdLayout } from "./cold/rules.ts";
import type { KeyStore } from "./owner/key_store.ts";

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
  derive(store: KeyStore, rows: Rows): void;
}

/** Data that belongs to one key of a class, and still waits elsewhere, as in an outbox. A backup includes it. */
export interface PendingData {
  readonly key: string;
  /**
   * Reads it. Resolves to a function that adds it to the rows of the key, which are read afterwards. Of the cold rows,
   * that function may get only those for which `need` was called.
   */
  read(need: (name: string) => void): Promise<(rows: Rows) => Rows>;
}

/** Keys for which data waits elsewhere, each with the function that adds it to the stored data. */
export type PendingKeys = ReadonlyMap<string, (stored: KeyEntry) => KeyEntry>;

/** The traits of a built-in class. The command line does not call its methods, as they check no arguments. */
export interface Traits {
  /** `true` if the data is short-lived, and no part of a backup. */
  readonly isTransient?: boolean;
  /**
   * The methods whose results are never stored, so a retry runs them again. Any other method that awaits has its
   * result stored if the object changes meanwhile.
   */
  readonly idempotent?: ReadonlySet<string>;
  /** Lets its keys be partly loaded. */
  readonly cold?: ColdRules;
  readonly lanes?: AlarmLanes;
  readonly restore?: RestoreRules;
  readonly pending?: PendingData;
  /** Reads the pending data of a class with many keys. */
  readonly pendingKeys?: () => Promise<PendingKeys>;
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
