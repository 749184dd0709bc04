/**
 * The outbox of a database: what applications add in transactions of their own. A row waits there until the
 * feature that it names has committed it. Rows are numbered as they are inserted, not as they are committed.
 */

/** A row to insert. */
export interface NewOutboxRow {
  readonly id: string;
  /** Its data, encoded by the codec. */
  readonly bytes: Uint8Array;
  /** Values of JSON. */
  readonly options: Readonly<Record<string, unknown>>;
}

/** A committed row. */
export interface OutboxRow {
  /** Its number. */
  readonly n: number;
  readonly id: string;
  /** Bytes of the codec, or the text of JSON from SQL. */
  readonly data: { readonly bytes: Uint8Array } | { readonly json: string };
  /** Its options, unchecked. */
  readonly options: Readonly<Record<string, unknown>>;
  /** Time since it was inserted, in ms. */
  readonly age: number;
  /** `true` if `once` has inserted it. A role that may only add cannot. */
  readonly isFromOnce?: boolean;
  /** The reason why no feature can take it, if the database has found one. */
  readonly fault?: string;
}

/** A row that its feature can never take. */
export interface RefusedRow {
  readonly n: number;
  readonly error: string;
}

/** One step of moving rows to their feature. */
export interface OutboxStep {
  /** Rows to delete, as the feature has committed them. */
  readonly taken: readonly number[];
  /** A time of this node's clock, in ms, before it has asked the feature for these. */
  readonly askedAt: number;
  /** Rows to set aside. */
  readonly refused: readonly RefusedRow[];
  /** The step reads up to `limit` rows whose numbers are above `after`, and at most `through`. */
  readonly after: number;
  readonly through: number;
  readonly limit: number;
}

/** The rows of one feature in the outbox, in figures. */
export interface Backlog {
  readonly kind: "queue" | "topic" | "workflow";
  /** Name of the cluster: that of this node, or one that no server has ever used. */
  readonly cluster: string;
  /** Name of the rows: that of their feature, unless they have a `publisher`. */
  readonly name: string;
  /** If the rows hold what `once` has published, the name of the feature of its handlers. */
  readonly publisher?: string | undefined;
  /** Number of rows that wait. */
  readonly waiting: number;
  /** Time for which the oldest of these has waited, in ms. */
  readonly oldestWait: number;
  /** Number of rows that the feature has refused. */
  readonly refused: number;
  /** Why the rows are overdue, if the servers can say. */
  readonly cause?: BacklogCause | undefined;
}

/** Why the rows of a feature wait. `slow`: a server has the feature, and knows of no obstacle. */
export type BacklogCause = "frozen" | "failing" | "full" | "slow" | "unserved";

/** The waiting rows of a feature at one instant. */
export interface RowCount {
  readonly waiting: number;
  /** The first one from a given number on, or `null`. */
  readonly next: number | null;
}

/** The reads with which a backup finds all waiting rows. */
export type OutboxReader = Pick<Outbox, "look" | "read">;

/** The outbox of one cluster. `name` is that of a feature. A page of rows has about 0.5 MB at most. */
export interface Outbox {
  /**
   * Inserts rows in a transaction of the application, and returns the id of that.
   *
   * @throws {TypeError} If it is no transaction.
   */
  add(
    name: string,
    transaction: unknown,
    rows: readonly NewOutboxRow[],
  ): Promise<string>;
  /** Inserts rows in a transaction of their own, and returns its id once it has committed. */
  insert(name: string, rows: readonly NewOutboxRow[]): Promise<string>;
  /** Returns the number of the last row that waits, and those of some transactions that have not ended. */
  look(
    name: string,
    transactions: readonly string[],
  ): Promise<
    { readonly last: number | null; readonly open: readonly string[] }
  >;
  /**
   * Makes a step, and returns the next page of waiting rows.
   *
   * @throws {StorageError} With the reason `busy`, if an earlier instance of the database may have had the commit of `taken`.
   */
  take(name: string, step: OutboxStep): Promise<readonly OutboxRow[]>;
  /** Returns a page of waiting rows, and changes nothing. */
  read(
    name: string,
    range: Pick<OutboxStep, "after" | "through">,
  ): Promise<readonly OutboxRow[]>;
  /** Returns the first page of the waiting rows with an id. It reads all rows of the feature. */
  find(name: string, id: string): Promise<readonly OutboxRow[]>;
  /** Counts the waiting rows, and finds the first one from a number on. */
  count(name: string, from: number): Promise<RowCount>;
  /** Returns the figures of the 100 features with the oldest rows. */
  backlogs(): Promise<readonly Backlog[]>;
}
