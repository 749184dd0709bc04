/**
 * The object that owns a Yjs document. It stores a log of updates, which are commutative and idempotent,
 * and keeps the log short in two ways:
 *
 * - Packing merges the latest updates into one, at a cost that does not depend on the document's size.
 * - Compaction replaces the log with a snapshot, which has no deleted content. It rebuilds the document,
 *   so a large one is compacted only when its log has doubled.
 */
import { KeyedObject } from "@devts/node/objects";
import { encodeStateAsUpdate, mergeUpdates } from "yjs";
import { setBounded } from "@devts/node/internal";
import { joinParts, lengthOf, PART, type Part, partsOf } from "./parts.ts";
import { MAX_WRITERS } from "./tombstone.ts";
import { buildDoc } from "./updates.ts";

/** Number of updates after which they are packed. */
const PACK_AFTER = 500;
/** Length of a log that is compacted instead of packed, in bytes. */
const SHORT_LOG = 32 * 1_024;
/** Growth of a log beyond twice its snapshot at which it is compacted, in bytes. */
const SLACK = 4 * PART;
/** Maximum number of long updates that arrive at the same time. The oldest one is then retried. */
const MAX_INCOMPLETE = 32;
/** Maximum length of a page, in bytes. It fits into one message. */
const PAGE_LENGTH = 3 * PART;
/** Maximum number of parts in a page. */
const PAGE_PARTS = 1_000;

/**
 * Tells a document from an earlier, deleted one of the same name. It is `undefined` while the document
 * is empty.
 */
export type Generation = string | undefined;

/** An event for the watchers of a document. */
export type DocumentEvent =
  | {
    readonly kind: "update";
    readonly update: Uint8Array;
    readonly generation?: Generation;
  }
  /** A long update was stored, which watchers must read. */
  | { readonly kind: "long" }
  /** A server asks for the presence of all clients. */
  | { readonly kind: "ask" }
  | { readonly kind: "deleted" }
  | { readonly kind: "presence"; readonly update: Uint8Array };

/** A page of the log. */
export interface Page {
  readonly parts: Part[];
  /** Name of the last row, after which the next page starts. */
  readonly last: string;
  readonly generation?: Generation;
}

/** A document. */
export class Document extends KeyedObject<DocumentEvent> {
  /** Number of rows since the last packing or compaction. */
  #unpacked = this.#unpackedRows().length;
  /** Length of the log, in bytes. */
  #length = lengthOf(this.store.list<Part>("part/"));
  /** The first parts of long updates, by caller. */
  readonly #incomplete = new Map<string, readonly Part[]>();

  /**
   * Stores an update, and sends it to the watchers. A long one arrives in consecutive parts.
   *
   * @param expected The generation that the update is based on.
   * @returns The generation, or `true` until the last part. `false` if earlier parts are missing, as after
   * a failover: the caller retries. `null` if the document was deleted.
   */
  update(
    caller: string,
    part: Part,
    expected?: string | null,
  ): string | boolean | null {
    if (expected && expected !== this.store.get("generation")) return null;
    const { index, bytes } = part;
    const before = index === 0 ? [] : this.#incomplete.get(caller);
    if (before?.length !== index) return false;
    this.#incomplete.delete(caller);
    const parts = [...before, part];
    if (part.goesOn) {
      setBounded(this.#incomplete, caller, parts, MAX_INCOMPLETE);
      return true;
    }
    this.#append(parts);
    const generation = this.#generation();
    this.emit(
      index === 0
        ? { kind: "update", update: bytes, generation }
        : { kind: "long" },
    );
    const snapshot = this.store.get<number>("merged") ?? 0;
    if (this.#length > 2 * snapshot + SLACK) this.#compact();
    else if (this.#unpacked > PACK_AFTER) this.#pack();
    return generation;
  }

  /** Returns the page of the log that follows a row. */
  read(after: string): Page {
    const rows = this.store.entries<Part>("part/", {
      after,
      first: PAGE_PARTS,
    });
    const parts: Part[] = [];
    let last = after;
    let length = 0;
    for (const [name, part] of rows) {
      length += part.bytes.length;
      if (length > PAGE_LENGTH) break;
      parts.push(part);
      last = name;
    }
    if (this.#length === 0) return { parts, last };
    return { parts, last, generation: this.#generation() };
  }

  /** Returns the Yjs client ids that have written this document. */
  writers(): number[] {
    const { doc } = buildDoc(joinParts(this.store.list<Part>("part/")));
    const ids = [...doc.store.clients.keys()].slice(0, MAX_WRITERS);
    doc.destroy();
    return ids;
  }

  /** Returns the ids in the tombstone that this key holds. */
  deletedWriters(): number[] {
    return this.store.get<number[]>("deleted") ?? [];
  }

  /** Adds ids to that tombstone. */
  addDeletedWriters(ids: readonly number[]): void {
    const all = new Set([...ids, ...this.deletedWriters()]);
    this.store.set("deleted", [...all].slice(0, MAX_WRITERS));
  }

  /** Deletes all rows, and tells the watchers. */
  delete(): void {
    this.store.clear();
    this.#incomplete.clear();
    this.#unpacked = this.#length = 0;
    this.emit({ kind: "deleted" });
  }

  /** Sends the presence of clients to the watchers. It is not stored. */
  present(update: Uint8Array): void {
    this.emit({ kind: "presence", update });
  }

  /** Asks all servers for the presence of their clients. */
  ask(): void {
    this.emit({ kind: "ask" });
  }

  /** Returns the generation of a document that is not empty. Names of rows never repeat. */
  #generation(): string {
    const stored = this.store.get<string>("generation");
    if (stored !== undefined) return stored;
    const [[first] = [""]] = this.store.entries("part/", { first: 1 });
    this.store.set("generation", first);
    return first;
  }

  #unpackedRows(): [string, Part][] {
    const after = this.store.get<string>("packed");
    return this.store.entries<Part>("part/", { after });
  }

  #append(parts: readonly Part[]): string {
    let last = "";
    for (const part of parts) last = this.store.append("part/", part);
    this.#length += lengthOf(parts);
    this.#unpacked += parts.length;
    return last;
  }

  #pack(): void {
    if (this.#length <= SHORT_LOG) return this.#compact();
    const rows = this.#unpackedRows();
    let packed: Uint8Array;
    try {
      packed = mergeUpdates(joinParts(rows.map(([, part]) => part)));
    } catch {
      // Compaction skips malformed updates.
      return this.#compact();
    }
    this.#replace(rows, [packed]);
  }

  #compact(): void {
    const rows = this.store.entries<Part>("part/");
    const { doc, pending } = buildDoc(joinParts(rows.map(([, part]) => part)));
    this.#replace(rows, [encodeStateAsUpdate(doc), ...pending]);
    doc.destroy();
    this.store.set("merged", this.#length);
  }

  #replace(
    rows: readonly (readonly [string, Part])[],
    updates: readonly Uint8Array[],
  ): void {
    for (const [name] of rows.toReversed()) this.store.delete(name);
    this.#length -= lengthOf(rows.map(([, part]) => part));
    this.store.set("packed", this.#append(updates.flatMap(partsOf)));
    this.#unpacked = 0;
  }
}
