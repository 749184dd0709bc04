/**
 * SQLite takes a log that was deleted or cut short for a complete one. So each commit stores its number, and once it is
 * synced, a **note** beside the file repeats that number. The note can only lag, so it needs no sync: if it has a higher
 * number than the database, that has lost commits.
 *
 * A restored copy has a lower number, too. It differs in two ways: the file was modified after the note, and its log
 * lacks the claim of the process that wrote the note.
 */
import { Buffer } from "node:buffer";
import fs from "node:fs";
import type { DatabaseSync } from "node:sqlite";
import { crc32 } from "node:zlib";
import { pragma } from "./format.ts";
import { attempt, builtIn, PRIVATE } from "./locks.ts";
import { logMentions } from "./log.ts";

/** Ends the name of the note. */
export const NOTE = "-seen";
/** The offsets in a note of the number, the `mtimeMs` of the file, the id of the claim, and the checksum of these. */
const AT = { count: 0, time: 8, claim: 16, sum: 52, end: 56 };

/** Numbers the commits to a file. */
export class CommitCount {
  readonly #file: string;
  readonly #bytes = Buffer.alloc(AT.end);
  #descriptor: number | null = null;
  #count = 0;

  constructor(file: string, claim: string) {
    this.#file = file;
    this.#bytes.write(claim, AT.claim, AT.sum - AT.claim);
  }

  /** Returns true if the database lacks a commit of the note. It changes neither, so the next start finds the same. */
  hasLostCommits(): boolean {
    const file = this.#file;
    const note = this.#read();
    const { size, mtimeMs } = fs.statSync(file);
    if (!note || size === 0) return false;
    const isReplaced = mtimeMs !== note.readDoubleBE(AT.time) &&
      !logMentions(file, note.subarray(AT.claim, AT.sum));
    if (isReplaced) return false;
    const reader = new (builtIn().DatabaseSync)(file, { readOnly: true });
    // Opening reports why a file cannot be read.
    const count = attempt(() => countIn(reader)) ?? Infinity;
    reader.close();
    return count < note.readDoubleBE(AT.count);
  }

  /** Continues the numbers of a database. Must be called before its first commit. */
  begin(database: DatabaseSync): void {
    this.#count = countIn(database);
    if ((this.#read()?.readDoubleBE(AT.count) ?? 0) <= this.#count) return;
    // After a restore, a power failure must not bring the higher number back.
    fs.writeFileSync(this.#file + NOTE, Buffer.alloc(AT.end), { flush: true });
  }

  /** Returns the number of a new transaction. */
  next(): number {
    return ++this.#count;
  }

  /** Notes that the last transaction is on the disk. A failure only leaves an older number. */
  note(mtimeMs: number): void {
    const bytes = this.#bytes;
    bytes.writeDoubleBE(this.#count, AT.count);
    bytes.writeDoubleBE(mtimeMs, AT.time);
    bytes.writeUInt32BE(crc32(bytes.subarray(0, AT.sum)), AT.sum);
    attempt(() => {
      this.#descriptor ??= fs.openSync(this.#file + NOTE, "w", PRIVATE);
      fs.writeSync(this.#descriptor, bytes, 0, bytes.length, 0);
    });
  }

  /** Closes the note, and deletes it if no log is left to lose. */
  close(): void {
    if (this.#descriptor === null) return;
    fs.closeSync(this.#descriptor);
    this.#descriptor = null;
    attempt(() => {
      if (!fs.existsSync(`${this.#file}-wal`)) fs.rmSync(this.#file + NOTE);
    });
  }

  #read(): Buffer | null {
    const note = attempt(() => fs.readFileSync(this.#file + NOTE));
    const isWhole = note?.length === AT.end &&
      note.readUInt32BE(AT.sum) === crc32(note.subarray(0, AT.sum));
    return isWhole ? note : null;
  }
}

function countIn(database: DatabaseSync): number {
  // Before its first checkpoint, a file has its tables only in the log.
  if (pragma(database, "schema_version") === 0) return 0;
  const sql = "SELECT value FROM devts WHERE key = 'commits'";
  return Number(database.prepare(sql).get()?.value) || 0;
}
