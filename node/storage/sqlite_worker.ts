/**
 * The worker thread of `sqlite()`, so that the event loop does not wait for the disk. It gets
 * one request after the other: open a table, read a page, commit rows, take a snapshot, back up, close.
 */
import { open, rename, rm, stat } from "node:fs/promises";
import { dirname, resolve } from "node:path";
import process, { platform, versions } from "node:process";
import type { DatabaseSync, StatementSync } from "node:sqlite";
import { clearInterval, setInterval } from "node:timers";
import { eachRow, packRows, type RawRow } from "./packed.ts";
import { explain, type Failure, failureOf, Refusal } from "./sqlite_errors.ts";
import { checkPages, isLarge, pragma } from "./sqlite_format.ts";
import { builtIn } from "./sqlite_locks.ts";
import { checkCluster, FileOwner } from "./sqlite_owner.ts";
import { detach, namesIn, purge, tableOf } from "./sqlite_tables.ts";

/** Number of rows that one statement sets, as each statement has a fixed cost. */
const BATCH = 32;
/** Number of free pages that are never removed. */
const FREE_PAGES = 1_024;
/** Maximum number of free pages that are removed after a transaction, so that it ends soon. */
const REMOVED_PAGES = 4_096;
/** A page ends with the row that brings it to this size, in bytes. */
const PAGE_SIZE = 262_144;
/** Interval at which a file without commits gets a lost lock back, in ms. */
const CHECK_INTERVAL = 1_000;
/** Maximum number of times that a commit is made, if the file loses its lock or its log each time. */
const ATTEMPTS = 10;

/** A request to the worker. */
export type Question =
  | {
    readonly op: "open";
    readonly path: string;
    readonly cluster: string;
    readonly name: string;
  }
  | {
    readonly op: "read";
    readonly name: string;
    readonly after: Uint8Array | null;
  }
  | TableName & {
    readonly op: "get";
    /** The keys, as packed rows without values. */
    readonly rows: Uint8Array<ArrayBuffer>;
  }
  /** The answer is JSON: an array of keys. */
  | TableName & {
    readonly op: "keys";
    readonly prefix: string;
    readonly after: string | undefined;
    readonly limit: number;
  }
  | TableName & {
    readonly op: "list";
    readonly prefix: Uint8Array;
    readonly after: Uint8Array | null;
    readonly limit: number;
    /** `true` for the rows before `after`, the last one first. */
    readonly isReversed: boolean;
  }
  | { readonly op: "commit"; readonly batches: readonly Batch[] }
  | { readonly op: "backup"; readonly path: string }
  | { readonly op: "snapshot" | "release"; readonly snapshot: number }
  | {
    readonly op: "exit";
    readonly names: readonly string[];
    /** Becomes 1 afterwards. A process that exits receives no more messages. */
    readonly done: Int32Array;
  }
  | {
    readonly op: "detach";
    readonly feature: string;
    readonly tables: readonly string[];
  }
  | { readonly op: "purge"; readonly feature: string }
  | { readonly op: "names" | "close" };

/** A table as it is, or as it is in the snapshot with a number. */
export interface TableName {
  readonly name: string;
  readonly snapshot?: number;
}

/** Rows of one table. */
export interface Batch {
  readonly name: string;
  readonly rows: Uint8Array<ArrayBuffer>;
}

/** The answer of the worker. */
export type Answer =
  | { readonly rows: Uint8Array<ArrayBuffer> | null }
  | Failure;

/** The prepared statements of one table. */
interface Statements {
  readonly put: StatementSync;
  /** As `put`, for `BATCH` rows. */
  readonly putAll: StatementSync;
  readonly remove: StatementSync;
  readonly first: StatementSync;
  readonly next: StatementSync;
  readonly get: StatementSync;
  /** The rows from one key on, and before another one. */
  readonly range: StatementSync;
  readonly reversed: StatementSync;
  readonly keys: StatementSync;
}

/** The prepared statements that each commit runs. */
interface CommitStatements {
  readonly begin: StatementSync;
  readonly commit: StatementSync;
  readonly freePages: StatementSync;
}

/** URL of this module, or of the whole application if it is bundled into one file. */
export const workerUrl: string = import.meta.url;
/** Name by which this module recognizes that it runs in the worker of `sqlite()`. */
export const WORKER_NAME = "devts sqlite";
/**
 * `true` if a worker of the web platform learns its name. Node.js has no such workers, and
 * those of Bun have no name.
 */
export const hasNamedWorkers: boolean = typeof Worker === "function" &&
  !("bun" in versions);

/** Returns a key that is equal for two paths to the same file. */
export function fileKey(path: string): string {
  // With this path, SQLite creates a new database each time.
  return path === ":memory:" ? crypto.randomUUID() : resolve(path);
}

/** A connection with its prepared statements. */
class Session {
  readonly database: DatabaseSync;
  readonly #tables = new Map<string, Statements>();
  #commitStatements: CommitStatements | null = null;

  constructor(database: DatabaseSync) {
    this.database = database;
  }

  get commitStatements(): CommitStatements {
    return this.#commitStatements ??= {
      begin: this.database.prepare("BEGIN IMMEDIATE"),
      commit: this.database.prepare("COMMIT"),
      freePages: this.database.prepare("PRAGMA freelist_count"),
    };
  }

  statementsOf(name: string): Statements {
    const statements = this.#tables.get(name) ?? prepare(this.database, name);
    this.#tables.set(name, statements);
    return statements;
  }
}

/** An open database file. */
export class SqliteDatabase {
  #owner: FileOwner | null = null;
  #session: Session | null = null;
  readonly #snapshots = new Map<number, Session>();
  #timer: ReturnType<typeof setInterval> | undefined;
  /** The running backup, which needs the present connection. */
  #copying: Promise<unknown> | null = null;

  /** Executes a request. Never rejects: a failure is an answer, too. */
  async answer(question: Question): Promise<Answer> {
    try {
      return { rows: await this.#work(question) };
    } catch (error) {
      const { failure, message } = explain(error);
      const file = question.op === "open" ? fileOf(question.path) : null;
      // To open and close the file of an open database would remove its locks.
      const isKnown = failure !== "io" || error instanceof Refusal ||
        file === null || this.#owner !== null;
      const reason = isKnown ? null : await refusalOfSystem(file);
      return { failure, message: reason ?? message };
    }
  }

  #work(
    question: Question,
  ): Uint8Array<ArrayBuffer> | null | Promise<Uint8Array<ArrayBuffer> | null> {
    switch (question.op) {
      case "open":
        return this.#open(question.path, question.cluster, question.name);
      case "read": {
        const session = this.#opened();
        if (question.after === null && isLarge(session.database)) {
          checkPages(
            session.database,
            tableOf(session.database, question.name),
          );
        }
        return read(session.statementsOf(question.name), question.after);
      }
      case "get":
        return this.#read(question, (table) => get(table, question.rows));
      case "keys":
        return this.#read(question, (table) => listKeys(table, question));
      case "list":
        return this.#read(question, (table) => list(table, question));
      case "commit":
        return this.#commit((session) => {
          for (const { name, rows } of question.batches) {
            apply(session.statementsOf(name), rows);
          }
        });
      case "names":
        return jsonOf(namesIn(this.#opened().database));
      case "detach":
        return this.#commit(({ database }) => {
          this.#owned().recordDeletion(question.tables);
          detach(database, question.feature, question.tables);
          // The prepared statements have the old names.
          this.#session = null;
        });
      case "purge": {
        let bytes: number | null = null;
        return this.#commit(({ database }) =>
          bytes = purge(database, question.feature)
        ).then(() => jsonOf(bytes));
      }
      case "backup":
        return this.#backUp(question.path);
      case "snapshot":
        return this.#takeSnapshot(question.snapshot);
      case "release": {
        const reader = this.#snapshots.get(question.snapshot)?.database;
        this.#snapshots.delete(question.snapshot);
        if (reader) this.#owner?.closeReader(reader);
        return null;
      }
      case "exit":
        return this.#commit(() => this.#owned().recordExit(question.names))
          .finally(() => {
            Atomics.store(question.done, 0, 1);
            Atomics.notify(question.done, 0);
          });
      case "close":
        clearInterval(this.#timer);
        this.#owner?.close();
        this.#owner = this.#session = null;
        return null;
    }
  }

  /** Resolves to two flags: the table follows a clean exit (see `clean_exits.ts`), and the file has had a deletion. */
  async #open(
    path: string,
    cluster: string,
    name: string,
  ): Promise<Uint8Array<ArrayBuffer> | null> {
    const owner = this.#owner ??= new FileOwner(path, cluster);
    this.#timer ??= setInterval(() => this.#check(), CHECK_INTERVAL).unref();
    checkCluster(owner.cluster, cluster);
    await this.#restore();
    const table = tableOf(owner.database, name);
    const columns = owner.database.prepare(`PRAGMA table_info(${table})`).all();
    const followsExit = columns.length > 0 && owner.followsExit(name);
    const flags = Uint8Array.from([followsExit, owner.hasDeleted], Number);
    if (columns.length > 0) return flags;
    await this.#commit(({ database }) =>
      database.exec(
        `CREATE TABLE IF NOT EXISTS ${
          tableOf(database, name)
        } (key BLOB PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID`,
      )
    );
    return flags;
  }

  #read<T>({ name, snapshot }: TableName, read: (table: Statements) => T): T {
    if (snapshot === undefined) return read(this.#opened().statementsOf(name));
    const session = this.#snapshots.get(snapshot);
    if (session?.database.isOpen) {
      const result = read(session.statementsOf(name));
      // Without the lock, the checkpoint of a tool ignores readers.
      if (this.#owned().isIntact()) return result;
    }
    throw new Refusal(
      "io",
      "its snapshot has ended, as this process has copied or opened the file meanwhile",
    );
  }

  async #takeSnapshot(number: number): Promise<null> {
    await this.#restore();
    this.#snapshots.set(number, new Session(this.#owned().openReader()));
    return null;
  }

  /** Commits the changes of `write`, which must be idempotent. */
  async #commit(write: (session: Session) => void): Promise<null> {
    const owner = this.#owned();
    for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
      if (attempt > 0 || !owner.isIntact()) await this.#reopen();
      const { database, commitStatements } = this.#opened();
      try {
        this.#transact(write);
      } catch (error) {
        if (failureOf(error) !== "full") throw error;
        // A checkpoint empties the log, which frees space.
        database.exec("PRAGMA wal_checkpoint(TRUNCATE)");
        this.#transact(write);
      }
      const free = commitStatements.freePages.get()?.freelist_count;
      shrink(database, Number(free ?? 0));
      const isLocked = owner.renewLock();
      const isKept = owner.confirmCommit() &&
        (isLocked ||
          !this.#copying && owner.reopen({ renewsServerLock: false }));
      if (!isKept) continue;
      if (!this.#copying) owner.checkpoint();
      return null;
    }
    throw new Refusal(
      "io",
      "this process keeps opening and closing the file, which removes its lock; copy it with storage.backup()",
    );
  }

  #transact(write: (session: Session) => void): void {
    const session = this.#opened();
    const { database, commitStatements: { begin, commit } } = session;
    try {
      begin.run();
      this.#owned().checkClaim();
      write(session);
      commit.run();
    } catch (error) {
      // SQLite rolls back by itself if the disk is full.
      if (database.isTransaction) database.exec("ROLLBACK");
      if (error instanceof Refusal || failureOf(error) !== "busy") throw error;
      throw new Refusal(
        "busy",
        "another program holds its write lock; end that program's transaction",
      );
    }
  }

  async #backUp(path: string): Promise<null> {
    await this.#restore();
    const copying = backUp(this.#opened().database, path);
    this.#copying = copying.catch(() => {}).then(() => this.#copying = null);
    return await copying;
  }

  /** Takes the lock and the log again, if they were lost. */
  async #restore(): Promise<void> {
    const owner = this.#owned();
    if (!owner.isIntact() || !owner.confirmCommit()) await this.#reopen();
  }

  async #reopen(): Promise<void> {
    while (this.#copying) await this.#copying;
    this.#owned().reopen();
  }

  #check(): void {
    // The next commit reports a failure.
    if (this.#owner?.isConnected) this.#restore().catch(() => {});
  }

  #owned(): FileOwner {
    if (this.#owner) return this.#owner;
    throw new Refusal("io", "it is closed");
  }

  #opened(): Session {
    const { database } = this.#owned();
    if (this.#session?.database === database) return this.#session;
    return this.#session = new Session(database);
  }
}

function jsonOf(value: unknown): Uint8Array<ArrayBuffer> {
  return new TextEncoder().encode(JSON.stringify(value));
}

function prepare(database: DatabaseSync, name: string): Statements {
  const table = tableOf(database, name);
  const put = (rows: number): string =>
    `INSERT INTO ${table} (key, value) VALUES ${
      Array(rows).fill("(?, ?)").join(", ")
    } ON CONFLICT (key) DO UPDATE SET value = excluded.value`;
  // Node.js 22 passes empty bytes as NULL.
  const range =
    `SELECT key, value FROM ${table} WHERE key >= coalesce(?, x'') AND key < ? ORDER BY key`;
  return {
    put: database.prepare(put(1)),
    putAll: database.prepare(put(BATCH)),
    remove: database.prepare(`DELETE FROM ${table} WHERE key = ?`),
    first: database.prepare(`SELECT key, value FROM ${table} ORDER BY key`),
    next: database.prepare(
      `SELECT key, value FROM ${table} WHERE key > ? ORDER BY key`,
    ),
    get: database.prepare(`SELECT value FROM ${table} WHERE key = ?`),
    range: database.prepare(range),
    reversed: database.prepare(`${range} DESC`),
    keys: database.prepare(
      `SELECT CAST(json_group_array(CAST(key AS TEXT)) AS BLOB) AS keys FROM (${range} LIMIT ?)`,
    ),
  };
}

/** Returns the absolute path of a file, or `null` if it is in memory, or named by a URL. */
function fileOf(path: string): string | null {
  return /^(:memory:$|file:)/.test(path) ? null : resolve(path);
}

/** Reasons of the operating system, by their code. SQLite only reports an I/O error. */
const REFUSALS: ReadonlyMap<unknown, string> = new Map([
  ["EACCES", "this user may not write it, or not create files in its folder"],
  ["EISDIR", "it is a folder"],
  ["ENOENT", "its folder does not exist"],
  ["ENOTDIR", "its folder is a file"],
  ["EPERM", "this user may not write it, or not create files in its folder"],
  ["EROFS", "its file system is read-only"],
]);

/** Returns why the system does not let this application write a database, or `null` if it does. */
async function refusalOfSystem(file: string): Promise<string | null> {
  try {
    // SQLite writes to both.
    for (const path of [file, `${file}-wal`]) {
      await (await open(path, "a")).close();
    }
    return null;
  } catch (error) {
    const code = error instanceof Error && "code" in error ? error.code : null;
    return REFUSALS.get(code) ?? null;
  }
}

/**
 * Returns space to the system if more than half of a file is free.
 *
 * @param free Number of free pages.
 */
function shrink(database: DatabaseSync, free: number): void {
  if (free < FREE_PAGES || 2 * free < pragma(database, "page_count")) return;
  try {
    // `exec` would remove a single page.
    database.prepare(`PRAGMA incremental_vacuum(${REMOVED_PAGES})`).all();
  } catch {
    // The rows are committed already. On a full disk, it may fail.
  }
}

function read(
  { first, next }: Statements,
  after: Uint8Array | null,
): Uint8Array<ArrayBuffer> {
  const rows: RawRow[] = [];
  let last = after;
  let size = 0;
  for (const { key, value } of after ? next.iterate(after) : first.iterate()) {
    if (!(key instanceof Uint8Array) || !(value instanceof Uint8Array)) {
      throw new Refusal("malformed", "a row is not bytes");
    }
    if (last && !isBefore(last, key)) {
      throw new Refusal("malformed", "its rows are not in order");
    }
    last = key;
    rows.push({ key, value });
    size += key.length + value.length;
    if (size >= PAGE_SIZE) return packRows(rows);
  }
  // The iterator may end at a damaged page without an error. This query finds the rest.
  const isMore = (last ? next.get(last) : first.get()) !== undefined;
  if (isMore) throw new Refusal("malformed", "its last rows cannot be read");
  return packRows(rows);
}

function get(
  statements: Statements,
  keys: Uint8Array<ArrayBuffer>,
): Uint8Array<ArrayBuffer> {
  const rows: RawRow[] = [];
  eachRow(keys, (key) => {
    const value = statements.get.get(key)?.value;
    rows.push({
      key,
      value: value instanceof Uint8Array ? value : null,
    });
  });
  return packRows(rows);
}

function list(
  { range, reversed }: Statements,
  { prefix, after, limit, isReversed }: Question & { readonly op: "list" },
): Uint8Array<ArrayBuffer> {
  const start = startOf(prefix, after);
  const end = endOf(prefix);
  const found = isReversed
    ? reversed.iterate(prefix, after && isBefore(after, end) ? after : end)
    : range.iterate(start, end);
  const rows: RawRow[] = [];
  let size = 0;
  for (const { key, value } of found) {
    if (!(key instanceof Uint8Array) || !(value instanceof Uint8Array)) {
      throw new Refusal("malformed", "a row is not bytes");
    }
    rows.push({ key, value });
    size += key.length + value.length;
    if (size >= PAGE_SIZE || rows.length >= limit) break;
  }
  return packRows(rows);
}

function listKeys(
  { keys }: Statements,
  question: Question & { readonly op: "keys" },
): Uint8Array<ArrayBuffer> {
  const encoder = new TextEncoder();
  const prefix = encoder.encode(question.prefix);
  const after = question.after === undefined
    ? null
    : encoder.encode(question.after);
  const json = keys.get(startOf(prefix, after), endOf(prefix), question.limit)
    ?.keys;
  if (json instanceof Uint8Array) return new Uint8Array(json);
  throw new Refusal("malformed", "a row is not bytes");
}

/** Returns the first key of a range. No key is between a key and the same one with a zero at its end. */
function startOf(prefix: Uint8Array, after: Uint8Array | null): Uint8Array {
  return after && !isBefore(after, prefix)
    ? new Uint8Array([...after, 0])
    : prefix;
}

/** Returns the first bytes after all keys that begin with a prefix. UTF-8 has no byte 255. */
function endOf(prefix: Uint8Array): Uint8Array {
  const end = prefix.length === 0 ? new Uint8Array([0]) : prefix.slice();
  const last = end.length - 1;
  end[last] = prefix.length === 0 ? 255 : (end[last] ?? 0) + 1;
  return end;
}

function isBefore(one: Uint8Array, other: Uint8Array): boolean {
  const length = Math.min(one.length, other.length);
  for (let i = 0; i < length; i++) {
    const order = (one[i] ?? 0) - (other[i] ?? 0);
    if (order !== 0) return order < 0;
  }
  return one.length < other.length;
}

/** Sets and removes packed rows in their order. */
function apply(
  { put, putAll, remove }: Statements,
  rows: Uint8Array<ArrayBuffer>,
): void {
  let pairs: Uint8Array<ArrayBuffer>[] = [];
  const flush = (): void => {
    for (let i = 0; i < pairs.length; i += 2) put.run(...pairs.slice(i, i + 2));
    pairs = [];
  };
  eachRow(rows, (key, value) => {
    if (value === null) {
      flush();
      remove.run(key);
      return;
    }
    pairs.push(key, value);
    if (pairs.length < 2 * BATCH) return;
    putAll.run(...pairs);
    pairs = [];
  });
  flush();
}

/** Endings of the files beside a database that SQLite applies to it when it opens it. */
const JOURNALS = ["-journal", "-wal", "-shm"];

/**
 * Copies a database to a path. If the process ends meanwhile, the path has the former file
 * or the complete copy.
 */
async function backUp(
  database: DatabaseSync,
  path: string,
): Promise<null> {
  const part = `${path}.part`;
  await removeAll(["", ...JOURNALS].map((end) => part + end));
  try {
    await builtIn().backup(database, part);
    await sync(part, "r+");
    const former = await applyJournals(path);
    try {
      await removeAll(JOURNALS.map((end) => path + end));
      // Windows replaces no file that is open.
      if (platform === "win32") former?.close();
      await rename(part, path);
    } finally {
      if (former?.isOpen) former.close();
    }
  } catch (error) {
    await removeAll(["", ...JOURNALS].map((end) => part + end));
    throw error;
  }
  // Makes the new name durable. Windows cannot sync a folder, and does not need to.
  if (platform !== "win32") await sync(dirname(path), "r");
  return null;
}

/**
 * Prepares a database to be replaced: applies its journals, so that they can be deleted.
 *
 * @returns The locked database; `null` if there is none.
 * @throws {Refusal} If it is open elsewhere.
 */
async function applyJournals(path: string): Promise<DatabaseSync | null> {
  if (!await isFile(path)) return null;
  const former = new (builtIn().DatabaseSync)(path, { timeout: 0 });
  try {
    former.exec("PRAGMA locking_mode = EXCLUSIVE");
    former.exec("PRAGMA journal_mode = DELETE");
    former.exec("BEGIN EXCLUSIVE; COMMIT");
    return former;
  } catch (error) {
    former.close();
    if (failureOf(error) === "busy") {
      throw new Refusal("busy", `${path} is open, and cannot be replaced`);
    }
    // The file is damaged or no database: it may be replaced.
    return null;
  }
}

async function isFile(path: string): Promise<boolean> {
  try {
    return (await stat(path)).isFile();
  } catch {
    return false;
  }
}

async function removeAll(files: readonly string[]): Promise<void> {
  for (const file of files) await rm(file, { force: true });
}

async function sync(path: string, flags: string): Promise<void> {
  const file = await open(path, flags);
  try {
    await file.sync();
  } finally {
    await file.close();
  }
}

/** The part of a worker's global scope that this module uses. */
interface Port {
  onmessage:
    | ((event: MessageEvent<[id: number, question: Question]>) => void)
    | null;
  postMessage(
    answer: [id: number, answer: Answer],
    transfer: Transferable[],
  ): void;
}

/** Returns true for the global scope of the worker that `sqlite()` has started. */
function isPort(scope: unknown): scope is Port {
  return typeof scope === "object" && scope !== null &&
    "postMessage" in scope && "name" in scope && scope.name === WORKER_NAME;
}

/** Returns a function that answers requests with a database of its own. */
function answerWith(
  send: (answer: [id: number, answer: Answer], transfer: ArrayBuffer[]) => void,
): (request: [id: number, question: Question]) => Promise<void> {
  const database = new SqliteDatabase();
  return async ([id, question]) => {
    const reply = await database.answer(question);
    const rows = "rows" in reply ? reply.rows : null;
    send([id, reply], rows ? [rows.buffer] : []);
  };
}

const scope: unknown = globalThis;
if (isPort(scope)) {
  const answer = answerWith((reply, moved) => scope.postMessage(reply, moved));
  scope.onmessage = ({ data }) => answer(data);
} else if (!hasNamedWorkers) {
  const { workerData, parentPort } = process.getBuiltinModule(
    "node:worker_threads",
  );
  if (workerData === WORKER_NAME && parentPort) {
    parentPort.on(
      "message",
      answerWith((reply, moved) => parentPort.postMessage(reply, moved)),
    );
  }
}
