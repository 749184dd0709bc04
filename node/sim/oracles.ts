import type { History, Operation } from "./history.ts";

/** Is thrown if a history breaks a promise of a store. */
export class HistoryError extends Error {
  /** The broken rule. */
  readonly rule: string;
  /** The operations that break it. */
  readonly operations: readonly Operation[];

  /** Makes the error; `message` is a sentence that names the operations. */
  constructor(rule: string, message: string, operations: readonly Operation[]) {
    super(message);
    this.name = "HistoryError";
    this.rule = rule;
    this.operations = operations;
  }
}

/**
 * Checks that no acknowledged write is lost: at the end, every node reads it or a later write.
 * The versions of the store say which write is later. Without versions, it is any write that
 * had not returned when this one was called.
 *
 * @throws {HistoryError} If a write is lost, or a read returns a value that nobody wrote.
 */
export function noLostWrites(history: History): void {
  const writes = new Writes(history);
  const reads = history.filter(({ isFinal }) => isFinal);
  for (const write of history) {
    if (write.kind === "read" || write.outcome !== "ok") continue;
    for (const read of reads) {
      if (read.key !== write.key || writes.shows(read, write)) continue;
      throw new HistoryError(
        "no acknowledged write is lost",
        `${
          textOf(write)
        } was acknowledged, and at the end "${read.node}" reads ${
          valueText(read.value)
        }`,
        [write, read],
      );
    }
  }
}

/**
 * Checks that all nodes read the same values at the end.
 *
 * @throws {HistoryError} If two of them differ.
 */
export function converges(history: History): void {
  const seen = new Map<string, Operation>();
  for (const read of history) {
    if (!read.isFinal) continue;
    const other = seen.get(read.key);
    if (other === undefined) seen.set(read.key, read);
    else if (other.value !== read.value) {
      throw new HistoryError(
        "all nodes converge",
        `At the end "${other.node}" reads ${
          valueText(other.value)
        } for "${read.key}", and "${read.node}" reads ${valueText(read.value)}`,
        [other, read],
      );
    }
  }
}

/**
 * Checks that a client of a single node never reads an older value after a newer one.
 *
 * @throws {HistoryError} If a client does.
 */
export function monotonicReads(history: History): void {
  const writes = new Writes(history);
  const last = new Map<string, Operation>();
  for (const read of history) {
    if (read.kind !== "read" || read.outcome !== "ok") continue;
    const place = `${read.session} ${read.key}`;
    const before = last.get(place);
    last.set(place, read);
    if (before === undefined || !follows(read, before)) continue;
    const write = writes.of(before);
    if (write === undefined || writes.shows(read, write)) continue;
    throw new HistoryError(
      "reads are monotonic",
      `"${read.node}" read ${valueText(before.value)} for "${read.key}", and ${
        valueText(read.value)
      } later`,
      [before, read],
    );
  }
}

/**
 * Checks that a client of a single node reads its own writes, or later ones.
 *
 * @throws {HistoryError} If a client does not.
 */
export function readYourWrites(history: History): void {
  const writes = new Writes(history);
  const last = new Map<string, Operation[]>();
  for (const one of history) {
    const place = `${one.session} ${one.key}`;
    const before = last.getOrInsert(place, []);
    if (one.outcome !== "ok") continue;
    if (one.kind !== "read") {
      before.push(one);
      continue;
    }
    for (const write of before) {
      if (!follows(one, write) || writes.shows(one, write)) continue;
      throw new HistoryError(
        "everyone reads their own writes",
        `${textOf(write)} was acknowledged there, and then it reads ${
          valueText(one.value)
        }`,
        [write, one],
      );
    }
  }
}

/**
 * Checks all promises of a replicated store: {@linkcode converges},
 * {@linkcode noLostWrites}, {@linkcode monotonicReads} and {@linkcode readYourWrites}.
 *
 * @throws {HistoryError} If the history breaks one.
 */
export function checkHistory(history: History): void {
  converges(history);
  noLostWrites(history);
  monotonicReads(history);
  readYourWrites(history);
}

/** The writes of a history, and how they may be ordered. */
class Writes {
  readonly #byValue = new Map<string, Operation>();
  readonly #deletes: Operation[] = [];
  /** Versions of writes by their values, from writes and reads. */
  readonly #versions = new Map<string, string>();

  constructor(history: History) {
    for (const one of history) {
      if (one.value !== undefined && one.version !== undefined) {
        this.#versions.set(one.value, one.version);
      }
      if (one.kind === "delete") this.#deletes.push(one);
      else if (one.kind === "write" && one.value !== undefined) {
        this.#byValue.set(one.value, one);
      }
    }
  }

  /** Returns the write whose value was read, if there is one. */
  of({ value }: Operation): Operation | undefined {
    return value === undefined ? undefined : this.#byValue.get(value);
  }

  /** Returns true if a read has the value of a write, or of one that may be later. */
  shows(read: Operation, write: Operation): boolean {
    if (read.value === undefined) {
      return this.#deletes.some((one) =>
        one === write || one.key === write.key && one.outcome !== "fail" &&
          this.#mayFollow(one, write)
      );
    }
    const shown = this.of(read);
    if (shown?.key === read.key) {
      return shown === write || this.#mayFollow(shown, write);
    }
    throw new HistoryError(
      "nothing is made up",
      `"${read.node}" reads ${
        valueText(read.value)
      } for "${read.key}", which nobody wrote there`,
      [read],
    );
  }

  /** Returns true if a write may be later in the order of the store. */
  #mayFollow(later: Operation, earlier: Operation): boolean {
    const one = this.#versionOf(earlier);
    const other = this.#versionOf(later);
    if (one !== undefined && other !== undefined) return other > one;
    // The store orders by versions alone, and one of the two is unknown.
    if (one !== undefined || other !== undefined) return true;
    return later.returned === null || later.returned >= earlier.invoked;
  }

  #versionOf({ value, version }: Operation): string | undefined {
    return value === undefined ? version : this.#versions.get(value);
  }
}

/** Returns true if an operation was called after another one had returned. */
function follows(later: Operation, earlier: Operation): boolean {
  return earlier.returned !== null && later.invoked >= earlier.returned;
}

function textOf({ kind, key, value, node }: Operation): string {
  const what = kind === "delete"
    ? `The deletion of "${key}"`
    : `The write of ${valueText(value)} to "${key}"`;
  return `${what} on "${node}"`;
}

function valueText(value: string | undefined): string {
  return value === undefined ? "nothing" : `"${value}"`;
}
