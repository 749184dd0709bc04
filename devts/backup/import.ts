/** Sends the keys of one feature from a file to their owners. */
import {
  type AdminClient,
  applyPiece,
  type Feature,
  type KeyEntry,
  type KeyPiece,
  partitionOf,
  PIECE,
  piecesOf,
  sizeOfEntry,
  type Task,
  type TaskResult,
} from "@devts/node/objects/internal";
import type { Block } from "./format.ts";
import type { LargeKey } from "./large_keys.ts";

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
    { entries, piece, position }: Block & { readonly position: number },
  ): Promise<number> {
    if (!piece) {
      // A key with pending data may also be here whole, as it was earlier.
      await this.#addEntries(
        entries.filter(({ key }) => !this.#large.has(key)),
      );
      return entries.length;
    }
    const { key, isLast } = piece;
    if (position < (this.#large.get(key)?.start ?? Infinity)) return 0;
    const sent = Promise.resolve(this.#sending.get(key)).then(() =>
      this.#addPiece(piece)
    );
    if (isLast) this.#sending.delete(key);
    else this.#sending.set(key, sent);
    await sent;
    return Number(isLast);
  }

  /** Builds the indexes of the keys that stay partly loaded. Reports the length of the rows that have them, in bytes. */
  async finish(onProgress: (bytes: number) => void): Promise<void> {
    let done = 0;
    for (const [name, { isPartial, rows, size }] of this.#large) {
      if (!isPartial) continue;
      while (this.#feature.takesPieces) {
        const { after } = await this.#run(name, { kind: "derive", name });
        if (after === null) break;
        onProgress(done + size * Math.min(1, Number(after) / rows || 0));
      }
      onProgress(done += size);
    }
  }

  async #addEntries(entries: readonly KeyEntry[]): Promise<void> {
    const { partitions, takesPieces } = this.#feature;
    // A file of format 1 has large keys whole.
    const isLarge = (entry: KeyEntry): boolean =>
      takesPieces === true && sizeOfEntry(entry) > 2 * PIECE;
    const { large = [], small = [] } = Object.groupBy(
      entries,
      (entry) => isLarge(entry) ? "large" : "small",
    );
    for (const entry of large) {
      for (const piece of piecesOf(entry)) await this.#addPiece(piece);
    }
    const groups = Map.groupBy(
      small,
      ({ key }) => partitionOf(key, partitions),
    );
    for (const entries of groups.values()) {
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

  #run(key: string, task: Task): Promise<TaskResult> {
    const feature = this.#feature;
    const freeze = feature.freeze ?? undefined;
    return this.#client.run(feature, partitionOf(key, feature.partitions), {
      ...task,
      freeze,
    });
  }
}
