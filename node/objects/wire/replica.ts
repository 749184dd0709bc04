/** What an owner asks the hosts that store its keys, and what they answer. */
import type { Encoded } from "./encoded_values.ts";
import type { Version } from "./object_versions.ts";

/** The owner of a partition, as it names itself in all that it asks. */
export interface Term {
  /** Number of the partition. */
  readonly partition: number;
  /** The epoch of the owner. A host with a promise to a later owner refuses it. */
  readonly epoch: number;
  /** Number of the newest table that the owner knows. */
  readonly table: number;
}

/** First character of the names of data, and of results of calls, among all rows of a key. */
export const DATA = "d";
export const RESULT = "r";

/** Changed rows of data by their names; `null` deletes one. */
export type RowChanges = ReadonlyMap<string, Uint8Array | null>;

/** A row of a key; `null` deletes it. */
export type Row = readonly [name: string, value: Uint8Array | null];

/** All data of a key. */
export interface KeyData {
  readonly key: string;
  readonly head: Head;
  readonly rows: readonly Row[];
}

/**
 * The names from one up to, but without, another, in the order of their UTF-8. Names that share their first 500
 * characters may have another order among themselves.
 */
export interface NameRange {
  readonly from: string;
  readonly to: string;
  /** A name in the range. Reading continues after it, in its direction. */
  readonly after?: string | undefined;
  /** Maximum number of rows. */
  readonly limit: number;
  readonly isReversed?: boolean | undefined;
  readonly isNamesOnly?: boolean | undefined;
}

/** Rows by their names, or by a range. The result ends with the row whose value brings it to `maxBytes`. */
export type Selection =
  & ({ readonly names: readonly string[] } | NameRange)
  & { readonly maxBytes: number };

/** The first rows of a selection: at least one, unless there are none. */
export interface Selected {
  /** For names, each has a row, whose value is `null` if it is missing. */
  readonly rows: readonly Row[];
  /** `false` if more rows may follow. */
  readonly isComplete: boolean;
}

/** What a host knows of a key without its rows. */
export interface Head {
  readonly version: Version;
  /** Length of all data, in bytes. 0 if the key was deleted, and only its version is kept. */
  readonly size: number;
  /** Time of the alarm, in ms since 1970; 0 if there is none. */
  readonly alarm: number;
}

/** All data of a key, before it has a version. Without rows and an alarm, it is deleted. */
export interface WholeKey extends Omit<Head, "version"> {
  readonly key: string;
  readonly rows: readonly (readonly [name: string, value: Uint8Array])[];
}

/** Returns true if a key has neither data nor an alarm. */
export function isDeletion({ size, alarm }: Omit<Head, "version">): boolean {
  return size === 0 && alarm === 0;
}

/** A key with its head. */
export type KeyHead = readonly [key: string, head: Head];

/** All data of some keys, and where the next page begins; `null` if there is none. */
export interface KeyPage {
  readonly keys: readonly KeyData[];
  readonly end: string | null;
}

/** The keys with results among some consecutive ones, and the last of these; `null` if no more follow. */
export interface KeysWithResults {
  readonly keys: readonly string[];
  readonly end: string | null;
}

/** The alarm of a key, in ms since 1970. */
export type Alarm = readonly [key: string, at: number];

/** A change of a key, or a piece of it. */
export interface Change {
  readonly key: string;
  /**
   * The version that the rows complete. They also complete all later versions of the same owner.
   * `null` if the rows are all data.
   */
  readonly from: Version | null;
  /** The state after the change. */
  readonly head: Head;
  readonly rows: readonly Row[];
  /** Number of the piece, from 0. A host applies all of them at once when it has the last one. */
  readonly piece: number;
  readonly isLast: boolean;
}

/** A change on its way to all replicas of its partition. */
export interface SentChange extends Change {
  readonly term: Term;
  /** Maximum length of the change in a message, in bytes. */
  readonly size: number;
  /** The change as it travels, once a host of another node has got it. */
  encoded?: Encoded;
}

/** Why a host has not done what it was asked for. */
export type Refusal =
  /** It has promised this epoch to a later owner. */
  | { readonly above: number }
  /** It has another version. */
  | "behind"
  /** It has not promised the epoch of the owner yet. */
  | "unsealed";

/** An answer; `null` if there is none, or if the disk has failed. */
export type Answer<T> = { readonly ok: T } | Refusal | null;

/** Returns true if a host has done what it was asked for. */
export function isOk<T>(answer: Answer<T>): answer is { readonly ok: T } {
  return typeof answer === "object" && answer !== null && "ok" in answer;
}

/** The replica on one host. */
export interface Replica {
  /**
   * Lets the host promise to accept no writes of earlier owners. It agrees once none of them may
   * answer alone any more, or at once if the last one has stopped (`isFree`).
   */
  seal(term: Term, isFree: boolean): Promise<Answer<true>>;
  /** Lets the host confirm that there is no later owner, and that there is none for a while. */
  confirm(term: Term): Promise<Answer<true>>;
  /**
   * As `confirm`, for many partitions at the cost of one. Resolves to an answer for each, or to `null`. The
   * replica on the owner's own disk needs none.
   */
  confirmAll?(terms: readonly Term[]): Promise<readonly Answer<true>[] | null>;
  /** Returns how long ago a question was asked whose answer also confirms this term, in ms, or `Infinity`. */
  ageOfLease?(term: Term): number;
  /** Resolves to true if a sealed partition has no keys, and to false in doubt. Many questions cost as much as one. */
  isEmpty?(term: Term): Promise<boolean>;
  /** Returns the error if the last read of the head or the rows of a key has found a wrong checksum. This never travels. */
  damageOf?(key: string): Error | undefined;
  /** Returns the head of a key. */
  head(term: Term, key: string): Promise<Answer<Head>>;
  /** Returns some rows of a version of a key: those after a name. There are no more if it is empty. */
  rows(
    term: Term,
    key: string,
    version: Version,
    after: string,
  ): Promise<Answer<readonly Row[]>>;
  /**
   * Returns some rows of a key. They include all acknowledged changes, and each may include later ones. Without
   * it, keys are always loaded whole. Only the single replica of a partition is asked, so this never travels.
   */
  readonly select?:
    | ((
      term: Term,
      key: string,
      selection: Selection,
    ) => Promise<Answer<Selected>>)
    | undefined;
  /** Returns the heads of the next keys that begin with `start`. There are no more if it is empty. */
  list(
    term: Term,
    start: string,
    after: string,
  ): Promise<Answer<readonly KeyHead[]>>;
  /** Returns the next alarms up to a time, ordered by time and key. There are no more if it is empty. */
  alarms(
    term: Term,
    after: Alarm | null,
    until: number,
  ): Promise<Answer<readonly Alarm[]>>;
  /** Looks for results in the next keys, also in deleted ones. An owner asks its own replica, so this never travels. */
  keysWithResults?(
    term: Term,
    after: string,
  ): Promise<Answer<KeysWithResults>>;
  /** Stores changes. Resolves to an answer for each, or to `null` if there are none. */
  write(
    changes: readonly SentChange[],
  ): Promise<readonly Answer<true>[] | null>;
  /**
   * Adds keys with the version `n` of the owner's epoch, and removes the deleted ones, at less cost than `write` and
   * `forget`. It may change nothing and answer `"behind"`, and does so if a new key exists. Only a database has it.
   */
  insert?(
    term: Term,
    n: number,
    keys: readonly WholeKey[],
  ): Promise<Answer<true>>;
  /** Deletes what is left of a deleted key. */
  forget(term: Term, key: string, version: Version): Promise<Answer<true>>;
}

/** A key in a snapshot, with all its rows; `null` if it is long. */
export interface SnapshotKey {
  readonly key: string;
  readonly head: Head;
  readonly rows: readonly Row[] | null;
}

/** The keys of a feature in a snapshot of their only replica. They include deleted ones. */
export interface SnapshotKeys {
  /** Returns the keys after one, up to about 256 KiB. There are no more if it is empty. */
  keys(partition: number, after: string): Promise<readonly SnapshotKey[]>;
  head(partition: number, key: string): Promise<Head>;
  /** Returns the rows of a key after a name, up to about 256 KiB. There are no more if it is empty. */
  rows(partition: number, key: string, after: string): Promise<readonly Row[]>;
  /** Returns the value of a row; `null` if there is none. */
  row(partition: number, key: string, name: string): Promise<Uint8Array | null>;
}

/** A replica that anti-entropy can compare with others. */
export interface ComparableReplica extends Replica {
  /** With `isNew`, returns only keys that were written after the comparison that {@linkcode compared} names. */
  list(
    term: Term,
    start: string,
    after: string,
    isNew?: boolean,
  ): Promise<Answer<readonly KeyHead[]>>;
  /**
   * Returns the version of the last comparison. Replicas with the same one differ at most in keys that one of
   * them lists as new.
   */
  compared(term: Term): Promise<Answer<Version>>;
  /** Records that all replicas have all keys whose newest version is this one or an earlier one. */
  setCompared(term: Term, version: Version): Promise<Answer<true>>;
}

/** @throws {TypeError} If a replica is the only one of its partition, and has nothing to compare. */
export function comparable(replica: Replica): ComparableReplica {
  if (isComparable(replica)) return replica;
  throw new TypeError("Cannot compare a replica that has no peers");
}

function isComparable(replica: Replica): replica is ComparableReplica {
  return "compared" in replica;
}
