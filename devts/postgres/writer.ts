/**
 * Commits the changes of one feature, one statement at a time. On several connections, the changes of a key
 * would overtake each other. Changes that arrive meanwhile are merged by key, and share the next commit.
 */
import { Buffer } from "node:buffer";
import {
  type Answer,
  compareVersions,
  isDeletion,
  type Row,
  type SentChange,
  type Term,
  type WholeKey,
} from "@devts/node/objects/internal";
import { itemOf, type Partitions } from "./partitions.ts";
import { anything, base64, boolean, escape, integer } from "./results.ts";
import { commitShortcut, dueOf, type KeyChange } from "./shortcuts.ts";

const OK = { ok: true } as const;
/** Length of the changes from which on a statement takes no more, in bytes. */
const FULL = 4_194_304;
/** Length of the changes from which on a commit shares no statement with other features, in bytes. */
const LARGE = 65_536;

type Done = (answer: Answer<true>) => void;

/** Consecutive changes of a key, as one. */
interface Merged extends KeyChange {
  readonly rows: Map<string, Uint8Array | null>;
  readonly waiting: Done[];
}

/** New or deleted keys of one partition. */
interface Insert {
  readonly term: Term;
  readonly n: number;
  readonly keys: readonly WholeKey[];
  readonly done: Done;
}

/** The changes of one feature on their way to the database. */
export class Writer {
  readonly #partitions: Partitions;
  /** Objects bound their number: each holds its callers until its changes are committed. */
  #queue: (readonly [SentChange, Done])[] = [];
  /** A restore runs eight tasks at a time, and each has at most one of these. */
  readonly #inserts: Insert[] = [];
  #isWriting = false;
  /** Rises with each statement whose outcome is unknown. The fences then refuse that one. */
  #turn = 0;
  /** Names the change that each key is sending in pieces. */
  readonly #transfers = new Map<string, string>();
  #lastTransfer = 0;

  constructor(partitions: Partitions) {
    this.#partitions = partitions;
  }

  /** Resolves to an answer for each change. */
  write(changes: readonly SentChange[]): Promise<readonly Answer<true>[]> {
    const answers = changes.map((change) =>
      new Promise<Answer<true>>((done) => this.#queue.push([change, done]))
    );
    if (!this.#isWriting) this.#writeAll();
    return Promise.all(answers);
  }

  /** Adds and deletes whole keys: see `Replica.insert`. */
  insert(
    term: Term,
    n: number,
    keys: readonly WholeKey[],
  ): Promise<Answer<true>> {
    return new Promise((done) => {
      this.#inserts.push({ term, n, keys, done });
      if (!this.#isWriting) this.#writeAll();
    });
  }

  async #insertAll(all: readonly Insert[]): Promise<void> {
    const columns = columnsOf(all);
    const { results: [isMade], refusalOf } = await this.#partitions.send({
      op: "insert_keys",
      items: all.map(({ term, n }) => ({ ...itemOf(term), n })),
      more: (attempt) => ({ ...columns, turn: this.#turnOf(attempt) }),
      shape: boolean,
      isLarge: true,
    });
    for (const { term, done } of all) {
      done(isMade ? OK : refusalOf(itemOf(term)) ?? "behind");
    }
  }

  #turnOf(attempt: number): number {
    return attempt > 0 ? ++this.#turn : this.#turn;
  }

  async #writeAll(): Promise<void> {
    this.#isWriting = true;
    while (this.#queue.length + this.#inserts.length > 0) {
      const [next] = this.#queue;
      if (!next) await this.#insertAll(this.#inserts.splice(0));
      else if (isWhole(next[0])) await this.#commit(...this.#take());
      else {
        this.#queue.shift();
        await this.#sendPiece(...next);
      }
    }
    this.#isWriting = false;
  }

  /** Takes the first changes that fit into one statement. Also returns their length, in bytes. */
  #take(): [Merged[], number] {
    const keys = new Map<string, Merged>();
    const epochs = new Map<number, number>();
    let size = 0;
    let count = 0;
    for (const [change, done] of this.#queue) {
      const { key, term, from, head } = change;
      const before = keys.get(key);
      const fits = size < FULL && isWhole(change) &&
        (epochs.get(term.partition) ?? term.epoch) === term.epoch &&
        (!before || follows(change, before));
      if (!fits) break;
      const merged: Merged = before && from ? { ...before, head } : {
        key,
        term,
        from,
        head,
        rows: new Map(),
        waiting: before?.waiting ?? [],
      };
      for (const [name, value] of change.rows) merged.rows.set(name, value);
      merged.waiting.push(done);
      keys.set(key, merged);
      epochs.set(term.partition, term.epoch);
      size += change.size;
      count++;
    }
    this.#queue = this.#queue.slice(count);
    return [[...keys.values()], size];
  }

  /** Stages a piece of a long change. The last one commits them all. */
  async #sendPiece(change: SentChange, done: Done): Promise<void> {
    const { key, term, piece, rows } = change;
    if (piece === 0) {
      this.#transfers.set(key, `${term.epoch}.${++this.#lastTransfer}`);
    }
    const transfer = this.#transfers.get(key);
    if (transfer === undefined) return done("behind");
    if (change.isLast) {
      this.#transfers.delete(key);
      const merged = { ...change, rows: new Map(rows), waiting: [done] };
      return await this.#commit([merged], Infinity, {
        transfer,
        pieces: piece,
      });
    }
    const item = itemOf(term);
    const { refusalOf } = await this.#partitions.send({
      op: "stage",
      items: [item],
      more: () => ({
        key: escape(key),
        transfer,
        piece,
        rows: rows.map(encodeRow),
      }),
      shape: anything,
      isLarge: true,
    });
    const refusal = refusalOf(item);
    if (refusal !== undefined) this.#transfers.delete(key);
    done(refusal === undefined ? OK : refusal);
  }

  async #commit(
    keys: readonly Merged[],
    length: number,
    staged?: { readonly transfer: string; readonly pieces: number },
  ): Promise<void> {
    const items = new Map(
      keys.map(({ term }) => [term.partition, itemOf(term)]),
    );
    // A shortcut needs none of this, and retries share it.
    let changes: object[] | undefined;
    const { results: behind, refusalOf } = await this.#partitions.send({
      op: "write",
      items: [...items.values()],
      // A key only changes from the expected version, so a second commit does nothing.
      more: (attempt) => ({
        changes: changes ??= keys.map((one, i) => encodeChange(one, i, staged)),
        turn: this.#turnOf(attempt),
        ...staged,
      }),
      shortcut: (holder) =>
        staged ? null : commitShortcut(holder, this.#turn, keys),
      shape: integer,
      isLarge: length > LARGE,
      size: staged ? keys[0]?.head.size ?? 0 : 0,
    });
    const isBehind = new Set(behind);
    for (const [i, { term, waiting }] of keys.entries()) {
      const refusal = refusalOf(itemOf(term));
      const answer = refusal !== undefined
        ? refusal
        : isBehind.has(i)
        ? "behind"
        : OK;
      for (const done of waiting) done(answer);
    }
  }
}

function isWhole({ piece, isLast }: SentChange): boolean {
  return piece === 0 && isLast;
}

/** Returns true if a change is the next one after others of its key. */
function follows({ from, head }: SentChange, before: Merged): boolean {
  const last = before.head.version;
  return compareVersions(head.version, last) > 0 &&
    (from === null || compareVersions(from, last) === 0);
}

/** Returns the arguments of `insert_keys`. Positions count from 1, and PostgreSQL parses its own arrays faster than JSON. */
function columnsOf(all: readonly Insert[]): object {
  const added = all.map(({ keys }) => keys.filter((one) => !isDeletion(one)));
  const keys = added.flat();
  const names: string[] = [];
  const values: Uint8Array[] = [];
  const owners: number[] = [];
  const starts: number[] = [];
  let start = 1;
  for (const [at, { rows }] of keys.entries()) {
    for (const [name, value] of rows) {
      names.push(escape(name));
      values.push(value);
      owners.push(at + 1);
      starts.push(start);
      start += value.length;
    }
  }
  return {
    keys: keys.map(({ key }) => escape(key)),
    deleted: all.flatMap(({ keys }) => keys.filter(isDeletion)).map(({ key }) =>
      escape(key)
    ),
    places: `{${added.flatMap((keys, at) => keys.map(() => at + 1))}}`,
    sizes: `{${keys.map(({ size }) => size)}}`,
    alarms: `{${keys.map(({ alarm }) => alarm)}}`,
    names,
    owners: `{${owners}}`,
    starts: `{${starts}}`,
    lengths: `{${values.map(({ length }) => length)}}`,
    bytes: base64(Buffer.concat(values)),
  };
}

function encodeChange(
  { key, term, from, head, rows }: Merged,
  i: number,
  staged?: object,
): object {
  return {
    i,
    part: term.partition,
    key: escape(key),
    epoch: head.version[0],
    n: head.version[1],
    "from_epoch": from?.[0],
    "from_n": from?.[1],
    size: head.size,
    due: dueOf(head),
    rows: Array.from(rows, encodeRow),
    ...staged,
  };
}

function encodeRow([name, value]: Row): readonly [string, string | null] {
  return [escape(name), value && base64(value)];
}
