/** The stored log of one document, as a server reads and extends it. */
import type { Remote } from "@devts/node/objects";
import type { Document, Generation } from "./document.ts";
import { joinParts, type Part, partsOf } from "./parts.ts";

/** Is thrown if a document was deleted since it was first read. */
export class DeletedError extends Error {
  constructor() {
    super("the document was deleted in the meantime");
    this.name = "DeletedError";
  }
}

/** Reads and appends the updates of one generation of a document. */
export class DocumentLog {
  readonly #owner: Remote<Document>;
  /** Keeps the parts of this caller's long updates apart from those of others. */
  readonly #caller = crypto.randomUUID();
  #generation: Generation;
  /** Name of the last row that was read. */
  #last = "";

  constructor(owner: Remote<Document>) {
    this.#owner = owner;
  }

  /** Returns all updates. */
  readAll(): Promise<Uint8Array[]> {
    this.#last = "";
    return this.readNew();
  }

  /** Returns the updates that were stored since the last read. */
  async readNew(): Promise<Uint8Array[]> {
    const parts: Part[] = [];
    for (let after = this.#last;;) {
      const known = this.#generation;
      const page = await this.#owner.read(after);
      const isEmpty = after === "" && page.parts.length === 0;
      if (isEmpty && known !== undefined) throw new DeletedError();
      this.observe(page.generation);
      if (page.parts.length === 0) {
        this.#last = after;
        return joinParts(parts);
      }
      parts.push(...page.parts);
      after = page.last;
    }
  }

  /** Stores an update. Resolves once it is committed. */
  async append(update: Uint8Array): Promise<void> {
    const parts = partsOf(update);
    for (let part = parts[0]; part;) {
      const expected = this.#generation ?? null;
      const result = await this.#owner.update(this.#caller, part, expected);
      if (result === null) throw new DeletedError();
      if (typeof result === "string") this.observe(result);
      part = parts[result === false ? 0 : part.index + 1];
    }
  }

  /** @throws {DeletedError} If the owner has named another generation before. */
  observe(generation: Generation): void {
    if (generation === undefined) return;
    this.#generation ??= generation;
    if (this.#generation !== generation) throw new DeletedError();
  }
}
