/** The messages of a run that no step has taken yet. */
import type { KeyStore } from "@devts/node/objects/internal";
import type { WorkflowRules } from "../options.ts";
import { MESSAGE, type MessageRow, SENT } from "../rows.ts";

export class Inbox {
  readonly #store: KeyStore;
  readonly #rules: WorkflowRules;
  /** Number of messages; `null` until they are counted. */
  #size: number | null = null;

  constructor(store: KeyStore, rules: WorkflowRules) {
    this.#store = store;
    this.#rules = rules;
  }

  get size(): number {
    return this.#size ??= this.#store.names(MESSAGE, {}).length;
  }

  /** Returns true if the run has got a message with this id, whether or not it has read it. */
  has(id: string): boolean {
    return this.#store.get(SENT + id) !== undefined;
  }

  /** Returns false if there is no room. The limits of messages and of steps also bound the number of ids. */
  add(name: string, message: MessageRow, id: string | null): boolean {
    const { maxMessages, maxBytes } = this.#rules;
    const { size } = this;
    if (size >= maxMessages || this.#store.size > maxBytes / 2) return false;
    this.#store.append(prefixOf(name), message);
    if (id !== null) this.#store.set(SENT + id, true);
    this.#size = size + 1;
    return true;
  }

  /** Returns the oldest message with a name, and its row. With `after`, it returns the one that follows that row. */
  next(name: string, after?: string): [string, MessageRow] | undefined {
    return this.#store.entries<MessageRow>(prefixOf(name), {
      first: 1,
      after,
    })[0];
  }

  delete(row: string): void {
    if (this.#store.delete(row) && this.#size !== null) this.#size--;
  }

  /** Notes that all rows of the run are gone. */
  cleared(): void {
    this.#size = 0;
  }
}

/** The length keeps `a` apart from `a/b`. */
function prefixOf(name: string): string {
  return `${MESSAGE}${name.length}/${name}/`;
}
