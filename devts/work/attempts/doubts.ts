/**
 * A handler commits `once`, and publishes only with its success. A cancel, a removal, a replacement or a seek between
 * the two would lose the items without a trace. So the owner keeps a copy of work that it stops after that has begun:
 * a **doubt**. A success of the handler ends the doubt. Otherwise the owner looks for the receipt, and if there is one,
 * turns the copy into a failed job or a dead letter, whose retry skips `once`.
 */
import { outsideRequest } from "@devts/node/internal";
import type { KeyStore } from "@devts/node/objects/internal";
import { OLD } from "./receipts.ts";

/** Time for which a lost worker may still commit, in ms. After {@linkcode OLD}, it asks the owner first. */
const WATCH = OLD + 300_000;
/** Shortest and longest pause between two searches for a receipt, in ms. */
const PAUSE = { min: 1_000, max: 60_000 };
/** Time for which a new owner waits for the report of a worker, in ms. */
const FIRST_REPORT = 5_000;
/** Maximum number of receipts in a search. */
const PAGE = 500;
/** Number of doubts above which one search ends a doubt, even if its worker is lost. */
const MAX_WATCHED = 10_000;

/** The fields of each stored doubt. */
export interface Doubt {
  /** Time at which the work was stopped, in ms since 1970. */
  readonly since: number;
  /** The worker that had it then, or "". */
  readonly worker: string;
  /** `true` if an earlier attempt has lost its worker. */
  readonly wasLost: boolean;
}

/** The dependencies of {@linkcode Doubts}. */
export interface DoubtsContext<D> {
  readonly store: Pick<KeyStore, "set" | "delete" | "entries">;
  /** Begins the names of the rows. */
  readonly prefix: string;
  readonly signal: AbortSignal;
  /** Time after which a silent worker is lost, in ms. */
  readonly lease: number;
  /** Returns the monotonic time, in ms. */
  now(): number;
  wallClock(): number;
  /** See `EffectStore.find`. */
  find(doubts: readonly D[]): Promise<readonly (boolean | null)[]>;
  /** Shows work that has a receipt as unfinished, and deletes its doubt. Otherwise it is called again later. */
  found(name: string, doubt: D): unknown;
}

interface Held<D> {
  readonly doubt: D;
  /** Monotonic time of the next search, in ms. */
  due: number;
  /** `true` if no handler can commit any more. */
  isOver: boolean;
}

/** The doubts of a queue or a topic. */
export class Doubts<D extends Doubt> {
  readonly #context: DoubtsContext<D>;
  readonly #all = new Map<string, Held<D>>();
  /** Those whose workers still report their handlers. */
  readonly #awaited = new Set<Held<D>>();
  /** No search is due before this monotonic time, in ms. */
  #next = Infinity;
  #isSearching = false;

  constructor(context: DoubtsContext<D>) {
    const { store, prefix } = this.#context = context;
    for (const [row, doubt] of store.entries<D>(prefix)) {
      this.#hold(row.slice(prefix.length), doubt, FIRST_REPORT);
    }
  }

  get size(): number {
    return this.#all.size;
  }

  get(name: string): D | undefined {
    return this.#all.get(name)?.doubt;
  }

  entries(): [name: string, doubt: D][] {
    return Array.from(this.#all, ([name, { doubt }]) => [name, doubt]);
  }

  add(name: string, doubt: D): void {
    const { store, prefix, lease } = this.#context;
    this.delete(name);
    store.set(prefix + name, doubt);
    this.#hold(name, doubt, lease);
  }

  delete(name: string): void {
    const held = this.#all.get(name);
    if (!held) return;
    this.#all.delete(name);
    this.#awaited.delete(held);
    this.#context.store.delete(this.#context.prefix + name);
  }

  /** Takes the report of a worker. Without `isRunning`, the worker is lost, and may come back. */
  hear(worker: string, isRunning?: (doubt: D) => boolean): void {
    const { now, lease } = this.#context;
    for (const held of this.#awaited) {
      if (held.doubt.worker !== worker) continue;
      if (isRunning?.(held.doubt)) held.due = now() + lease;
      else {
        this.#awaited.delete(held);
        held.isOver = isRunning !== undefined && !held.doubt.wasLost;
        this.#next = held.due = now();
      }
    }
  }

  /** Starts the searches that are due. Returns the time until the next call, in ms, or `Infinity`. */
  check(): number {
    if (this.#all.size === 0) return Infinity;
    const now = this.#context.now();
    if (now < this.#next) return this.#next - now;
    if (this.#isSearching) return PAUSE.min;
    const due: [string, Held<D>][] = [];
    this.#next = Infinity;
    for (const [name, held] of this.#all) {
      if (held.due <= now) {
        due.push([name, held]);
        this.#awaited.delete(held);
        const pause = Math.max(PAUSE.min, this.#ageOf(held) / 2);
        held.due = now + Math.min(pause, PAUSE.max);
      }
      this.#next = Math.min(this.#next, held.due);
    }
    if (due.length > 0) outsideRequest(() => this.#search(due));
    return this.#next - now;
  }

  #hold(name: string, doubt: D, patience: number): void {
    const isAwaited = doubt.worker !== "";
    const due = this.#context.now() + (isAwaited ? patience : 0);
    const held = { doubt, due, isOver: !isAwaited && !doubt.wasLost };
    this.#all.set(name, held);
    if (isAwaited) this.#awaited.add(held);
    this.#next = Math.min(this.#next, due);
  }

  #ageOf({ doubt }: Held<D>): number {
    return this.#context.wallClock() - doubt.since;
  }

  async #search(due: [string, Held<D>][]): Promise<void> {
    const { find, found, signal } = this.#context;
    this.#isSearching = true;
    try {
      while (due.length > 0) {
        const page = due.splice(0, PAGE);
        const answers = await find(page.map(([, { doubt }]) => doubt));
        if (signal.aborted) return;
        await Promise.all(page.map(([name, held], at) => {
          if (this.#all.get(name) !== held || answers[at] === null) return;
          if (answers[at]) return found(name, held.doubt);
          const isOver = held.isOver || this.#ageOf(held) > WATCH;
          if (isOver || this.#all.size > MAX_WATCHED) this.delete(name);
        }));
      }
    } catch {
      // The connection reports outages, and the doubts are due again.
    } finally {
      this.#isSearching = false;
    }
  }
}
