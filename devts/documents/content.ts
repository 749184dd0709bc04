/** A server's copy of a document's content. It accepts only updates that all clients can apply. */
import { isSameBytes } from "@devts/node/internal";
import { type Doc, encodeStateAsUpdate, encodeStateVector } from "yjs";
import {
  type Applied,
  applyAvailable,
  checkStructure,
  checkUpdate,
} from "./updates.ts";

/** Why an update was not applied. After `corrupting`, the content must be loaded again. */
export type Rejection = "malformed" | "tooLarge" | "deleted" | "corrupting";

/** The content of an open document. */
export class Content implements Disposable {
  readonly #doc: Doc;
  readonly #maxSize: number;
  /** Upper bound of the encoded size, in bytes. */
  #size: number;
  #isSizeExact = false;

  /** @param size Length of the updates that the document was built from, in bytes. */
  constructor(doc: Doc, size: number, maxSize: number) {
    this.#doc = doc;
    this.#size = size;
    this.#maxSize = maxSize;
  }

  /** The state vector, which tells a client what to send. */
  get stateVector(): Uint8Array {
    return encodeStateVector(this.#doc);
  }

  /**
   * Returns the updates that a state vector lacks; by default all.
   *
   * @throws {Error} If the state vector is malformed.
   */
  since(stateVector?: Uint8Array): Uint8Array {
    return encodeStateAsUpdate(this.#doc, stateVector);
  }

  /** Returns what another copy lacks, or `null` if it has everything. */
  missingIn(other: Content): Uint8Array | null {
    const { stateVector } = other;
    const missing = this.since(stateVector);
    // Both have all deletions, which a state vector does not cover.
    return isSameBytes(missing, other.since(stateVector)) ? null : missing;
  }

  /** Applies an update of a client. `deleted` has the writers of deleted documents with this name. */
  applyUntrusted(
    update: Uint8Array,
    deleted?: ReadonlySet<number>,
  ): Applied | Rejection {
    try {
      const writers = checkUpdate(update);
      // The server may have put their content back.
      const { clients } = this.#doc.store;
      if (writers.some((id) => deleted?.has(id) && !clients.has(id))) {
        return "deleted";
      }
      const isInsertion = writers.length > 0;
      if (isInsertion && !this.#hasRoom(update.length)) return "tooLarge";
    } catch {
      return "malformed";
    }
    return this.#apply(update, checkStructure);
  }

  /** Applies an update that the owner has stored. */
  applyStored(update: Uint8Array): Applied | Rejection {
    return this.#apply(update);
  }

  [Symbol.dispose](): void {
    this.#doc.destroy();
  }

  #apply(
    update: Uint8Array,
    check?: typeof checkStructure,
  ): Applied | Rejection {
    try {
      const applied = applyAvailable(this.#doc, update, check);
      if (applied.change) {
        this.#size += applied.change.length;
        this.#isSizeExact = false;
      }
      return applied;
    } catch {
      return "corrupting";
    }
  }

  #hasRoom(length: number): boolean {
    if (this.#size + length > this.#maxSize && !this.#isSizeExact) {
      this.#size = this.since().length;
      this.#isSizeExact = true;
    }
    return this.#size + length <= this.#maxSize;
  }
}
