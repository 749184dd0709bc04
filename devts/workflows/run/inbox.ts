/** The messages of a run that no step has taken yet. */
import type { KeyStore } from "@devts/node/objects/internal";
import type { WorkflowRules } from "../options.ts";
import {
  MESSAGE,
  type Message,
  type MessageRow,
  prefixOf,
  SENT,
} from "../rows.ts";

export class Inbox {
  readonly #store: KeyStore;
  readonly #rules: WorkflowRules;
  /** Number and size of the messages; `null` until they are counted. */
  #counted: { size: number; bytes: number } | null = null;

  constructor(store: KeyStore, rules: WorkflowRules) {
    this.#store = store;
    this.#rules = rules;
  }

  get size(): number {
    return this.#totals.size;
  }

  get bytes(): number {
    return this.#totals.bytes;
  }

  get #totals(): { size: number; bytes: number } {
    if (this.#counted) return this.#counted;
    const rows = this.#store.names(MESSAGE, {});
    const bytes = rows.reduce((sum, row) => sum + this.#bytesOf(row), 0);
    return this.#counted = { size: rows.length, bytes };
  }

  /** Returns true if the run has got a duplicate of this message, whether or not it has read it. */
  has(name: string, id: string): boolean {
    const names = this.#store.get<readonly string[] | true>(SENT + id);
    if (this.#rules.messageIdScope === "run") return names !== undefined;
    // `true` stands for all names. 0.5.0 has stored it for each id.
    return names === true || names?.includes(name) === true;
  }

  /** Returns false if there is no room. The limits of messages and of steps also bound the number of ids. */
  add(name: string, message: MessageRow, id: string | null): boolean {
    const { maxMessages, maxBytes, messageIdScope } = this.#rules;
    const totals = this.#totals;
    if (totals.size >= maxMessages || totals.bytes > maxBytes / 2) return false;
    if (id !== null && messageIdScope === "run") {
      this.#store.set(SENT + id, true);
    } else if (id !== null) {
      const names = this.#store.get<readonly string[]>(SENT + id) ?? [];
      this.#store.set(SENT + id, [...names, name]);
    }
    totals.bytes += this.#bytesOf(this.#store.append(prefixOf(name), message));
    totals.size++;
    return true;
  }

  /** Returns the oldest message with a name. */
  next(name: string): Message | undefined {
    const [one] = this.#store.entries<MessageRow>(prefixOf(name), { first: 1 });
    return one && { ...one[1], name, row: one[0] };
  }

  delete(row: string): void {
    const totals = this.#totals;
    totals.bytes -= this.#bytesOf(row);
    if (this.#store.delete(row)) totals.size--;
  }

  /** Notes that all rows of the run are gone. */
  cleared(): void {
    this.#counted = null;
  }

  #bytesOf(row: string): number {
    return this.#store.bytesOf(row)?.length ?? 0;
  }
}
