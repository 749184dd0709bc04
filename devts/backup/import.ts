/** Sends the keys of one feature from a file to their owners. */
import {
  type AdminClient,
  applyPiece,
  type Feature,
  type KeyEntry,
  type KeyPiece,
  keysOfEntries,
  partitionOf,
  PENDING,
  PIECE,
  piecesOf,
  readItem,
  sizeOfEntry,
  type Task,
  type TaskResult,
} from "@devts/node/objects/internal";
import type { Block, Frame } from "./format.ts";
import { type LargeKey, staysPartial } from "./large_keys.ts";
import { itemsOf, withoutItems } from "./outbox_items.ts";
import { mapAll } from "./parallel.ts";

/** The restore of a frozen feature. Several blocks may be on their way, but the pieces of a key follow each other. */
export class FeatureImport {
  readonly #client: AdminClient;
  readonly #feature: Feature;
  readonly #large: ReadonlyMap<string, LargeKey>;
  /** For each unfinished key, its last piece that is on its way. */
  readonly #sending = new Map<string, Promise<void>>();
  /** The unfinished keys of a feature that takes no pieces. */
  readonly #joined = new Map<string, Map<string, Uint8Array>>();

  constructor(
    client: AdminClient,
    feature: Feature,
    large: ReadonlyMap<string, LargeKey>,
  ) {
    this.#client = client;
    this.#feature = feature;
    this.#large = large;
  }

  /** Stores a block. Call it in the order of the file. Resolves to the number of keys that it completes. */
  async add(
    { encoded, position, parse }: Frame,
  ): Promise<number> {
    if (encoded && encoded.length <= 2 * PIECE) {
      const keys = keysOfEntries(encoded);
      const partitions = new Set(
        keys.map((key) => partitionOf(key, this.#feature.partitions)),
      );
      // Most frames have small keys of one partition, and can travel as they are.
      if (partitions.size === 1) {
        await this.#run(keys[0] ?? "", { kind: "import", encoded });
        return keys.length;
      }
    }
    const { entries, piece } = parse();
    if (!piece) {
      await this.#addEntries(entries);
      return entries.length;
    }
    const { key, isLast } = piece;
    const large = this.#largeAt(key, position);
    if (!large || key === PENDING) return 0;
    const own = {
      ...this.#feature.takesPending ? withoutItems(piece) : piece,
      isPartial: staysPartial(large),
    };
    const sent = Promise.resolve(this.#sending.get(key)).then(() =>
      this.#addPiece(own)
    );
    if (isLast) this.#sending.delete(key);
    else this.#sending.set(key, sent);
    await sent;
    return Number(isLast);
  }

  /** Lets the owners add the items of the outbox that a block has. Call it after all keys, for one block at a time. */
  async addItems({ piece }: Block, position: number): Promise<void> {
    const large = piece && this.#largeAt(piece.key, position);
    if (!large || !this.#feature.takesPending) return;
    const byKey = Map.groupBy(
      itemsOf(piece, large.taken),
      ([, value]) => readItem(value).key,
    );
    const entries = Array.from(
      byKey,
      ([key, rows]) => ({ key, alarm: 0, rows: new Map(rows) }),
    );
    await mapAll(
      this.#byPartition(entries),
      (entries) =>
        this.#run(entries[0]?.key ?? "", { kind: "pending", entries }),
    );
  }

  /** Builds the indexes of the keys that stay partly loaded. Reports the length of the rows that have them, in bytes. */
  async finish(onProgress: (bytes: number) => void): Promise<void> {
    let done = 0;
    for (const [name, large] of this.#large) {
      if (!staysPartial(large)) continue;
      const { rows, size } = large;
      while (this.#feature.takesPieces && name !== PENDING) {
        const { after } = await this.#run(name, { kind: "derive", name });
        if (after === null) break;
        onProgress(done + size * Math.min(1, Number(after) / rows || 0));
      }
      onProgress(done += size);
    }
  }

  async #addEntries(entries: readonly KeyEntry[]): Promise<void> {
    const { takesPieces } = this.#feature;
    // A file of format 1 has large keys whole.
    const isLarge = (entry: KeyEntry): boolean =>
      takesPieces && sizeOfEntry(entry) > 2 * PIECE;
    const { large = [], small = [] } = Object.groupBy(
      entries,
      (entry) => isLarge(entry) ? "large" : "small",
    );
    for (const entry of large) {
      for (const piece of piecesOf(entry)) await this.#addPiece(piece);
    }
    for (const entries of this.#byPartition(small)) {
      await this.#run(entries[0]?.key ?? "", { kind: "import", entries });
    }
  }

  async #addPiece(piece: KeyPiece): Promise<void> {
    const { key, alarm, isLast } = piece;
    if (this.#feature.takesPieces) {
      return void await this.#run(key, { kind: "piece", piece });
    }
    const rows = this.#joined.get(key) ?? new Map<string, Uint8Array>();
    applyPiece(rows, piece);
    if (!isLast) return void this.#joined.set(key, rows);
    this.#joined.delete(key);
    await this.#run(key, { kind: "import", entries: [{ key, alarm, rows }] });
  }

  /** Returns the key of a piece, unless that was abandoned. */
  #largeAt(key: string, position: number): LargeKey | undefined {
    const large = this.#large.get(key);
    return large && position >= large.start ? large : undefined;
  }

  #byPartition(entries: readonly KeyEntry[]): KeyEntry[][] {
    const { partitions } = this.#feature;
    return [
      ...Map.groupBy(entries, ({ key }) => partitionOf(key, partitions))
        .values(),
    ];
  }

  #run(key: string, task: Task): Promise<TaskResult> {
    const feature = this.#feature;
    const freeze = feature.freeze ?? undefined;
    return this.#client.run(feature, partitionOf(key, feature.partitions), {
      ...task,
      freeze,
    });
  }
}
