/** Derives the labels of an object from the rows that it is about to commit. So no method can forget them, and no undo knows of them. */
import { describeThrown } from "../../errors.ts";
import { isSameBytes } from "../../wire/buffers.ts";
import { LABELS } from "../built_in/reserved_rows.ts";
import { decodeRow, encodeRow, type LabelRow } from "../labels/row.ts";
import { failedRow, type LabelRules, rowOf } from "../labels/label_rules.ts";
import { storedEnd } from "../log/layout.ts";
import type { KeyStore } from "./store/key_store.ts";

/** The labels of a feature, as the objects of one partition use them. */
export interface Labelling {
  /** `null` if the class has no labels, so that each write removes those of an earlier deploy. */
  readonly rules: LabelRules | null;
  /** Notes the names of the labels that a key has. */
  seen(names: readonly string[]): void;
  /** Reports that the stored labels with these names differ from the derived ones. */
  outdated(title: string, names: readonly string[]): void;
  failed(title: string, why: string): void;
}

export interface LabellerContext {
  /** Is missing while the partition is frozen: a restore runs no code of the application, and brings the row with it. */
  readonly labelling?: Labelling | undefined;
  readonly maxRow: number;
  readonly wallClock: () => number;
}

interface LabelledObject {
  readonly key: string;
  readonly title: string;
  readonly store: KeyStore;
  /** `null` until code has run. */
  readonly log: { readonly end: number } | null;
}

/** The labels of one object in memory. */
export class Labeller {
  readonly #object: LabelledObject;
  readonly #labelling: Labelling;
  readonly #context: LabellerContext;
  /** The rows that the function has read; `null` if any change can affect the labels. */
  #read: readonly string[] | null = null;
  /** The time in the stored row. */
  #time: number | undefined;

  private constructor(
    object: LabelledObject,
    labelling: Labelling,
    context: LabellerContext,
  ) {
    this.#object = object;
    this.#labelling = labelling;
    this.#context = context;
  }

  /** Returns `null` for an object that needs none. */
  static of(object: LabelledObject, context: LabellerContext): Labeller | null {
    const { labelling } = context;
    if (!labelling) return null;
    const isNeeded = labelling.rules
      ? object.key.startsWith(labelling.rules.prefix)
      : object.store.has(LABELS);
    return isNeeded ? new Labeller(object, labelling, context) : null;
  }

  /** Compares the loaded labels with the derived ones. Returns true if they need a write. */
  check(): boolean {
    const { store, title } = this.#object;
    if (!this.#labelling.rules) return false;
    const stored = decodeRow(store.bytesOf(LABELS));
    this.#time = stored?.time;
    let names: readonly string[];
    try {
      names = changedNames(stored, this.#derive(() => {}).row);
    } catch (error) {
      // The stored labels stay: a later version of the class may have written them, together with the rows.
      this.#labelling.failed(title, describeThrown(error));
      return false;
    }
    // Searches know of this failure, so its repair casts no doubt on other keys.
    if (stored?.labels.$error) return this.update();
    if (names.length === 0) return false;
    this.#labelling.outdated(title, names);
    return this.update();
  }

  beforeWrite(): void {
    const { changes } = this.#object.store;
    if (changes.size === 0) return;
    if (this.#read?.some((name) => changes.has(name)) ?? true) this.update();
  }

  /** Derives the labels, and returns true if they need a write. `isForced` also stores an unchanged row. */
  update(isForced = false): boolean {
    const { store } = this.#object;
    const failed = (why: string): void =>
      this.#labelling.failed(this.#object.title, why);
    let row: LabelRow | null;
    let bytes: Uint8Array | null;
    try {
      ({ row, bytes } = this.#derive(failed));
    } catch (error) {
      // The change is made in any case, and the old labels would be wrong.
      failed(describeThrown(error));
      row = failedRow(this.#labelling.rules?.builtIn ?? [], this.#since);
      bytes = encodeRow(row);
    }
    this.#time = row?.time;
    const before = store.bytesOf(LABELS);
    const isSame = before && bytes
      ? !isForced && isSameBytes(before, bytes)
      : before === bytes;
    if (!isSame) store.setLabels(bytes);
    return !isSame;
  }

  get #since(): number {
    return this.#time ?? Math.max(0, Math.floor(this.#context.wallClock()));
  }

  /** `true` from the first entry of a log until it is cleared. */
  get #hasLog(): boolean {
    const { log, store } = this.#object;
    return (log?.end ?? (store.cold ? storedEnd(store) : 0)) > 0;
  }

  #derive(
    refused: (why: string) => void,
  ): { row: LabelRow | null; bytes: Uint8Array | null } {
    const { key, store } = this.#object;
    const { rules } = this.#labelling;
    const exists = (name: string): boolean => store.has(name);
    // A default value must not keep an erased object alive.
    const hasRows = this.#read?.some(exists) || store.hasOwnRows ||
      this.#hasLog;
    this.#read = null;
    if (!rules || !hasRows) return { row: null, bytes: null };
    const read: string[] = [];
    const get = <T>(name: string): T | undefined => {
      read.push(name);
      return store.peek<T>(name);
    };
    const result = rules.labels({ get }, key.slice(rules.prefix.length));
    const row = rowOf(result, rules, this.#since, refused);
    const bytes = row && encodeRow(row);
    // An answer has the row as a string in JSON, which can double its length.
    if (bytes && 2 * bytes.length > this.#context.maxRow) {
      throw new RangeError(
        "they do not fit into a message; raise limits.maxMessage of all nodes",
      );
    }
    if (read.some(exists)) this.#read = read;
    if (row) this.#labelling.seen(Object.keys(row.labels));
    return { row, bytes };
  }
}

function changedNames(a: LabelRow | null, b: LabelRow | null): string[] {
  const names = Object.keys({ ...a?.labels, ...b?.labels })
    .filter((name) => a?.labels[name] !== b?.labels[name]);
  return a && b && a.time !== b.time ? [...names, "$time"] : names;
}
