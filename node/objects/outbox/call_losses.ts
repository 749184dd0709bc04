/**
 * Keeps a durable call that crashes its process from taking down each server in turn. As for an alarm, its target counts
 * a crash in advance: it commits a **mark** before the call runs, and deletes that in the commit of the call.
 *
 * Only a delivery that its sender repeats pays that commit, once for all its calls. A crash then shows no culprit, so
 * their marks count no loss. The next owner runs such calls one by one, and counts for each.
 */
import {
  countLoss,
  type LossContext,
  type Losses,
} from "../owner/alarms/alarm_losses.ts";
import type { KeyStore } from "../owner/store/key_store.ts";
import { MARKS } from "./call_inbox.ts";
import type { Delivery, Pause } from "./inbox.ts";

interface Mark extends Losses {
  /** Time of its last change, in ms since 1970. The mark of a discarded call expires like a receipt. */
  readonly at: number;
}

/** The marks of one object in memory. */
export class CallLosses {
  readonly #store: KeyStore;
  readonly #context: Omit<LossContext, "paused">;
  /** The calls that were marked since the object was loaded, and have not run. */
  #marked: Set<string> | null = null;
  /** `false` if the key has no marks. */
  #mayHaveMarks: boolean;

  constructor(store: KeyStore, context: Omit<LossContext, "paused">) {
    this.#store = store;
    this.#context = context;
    this.#mayHaveMarks = store.names(MARKS, { first: 1 }).length > 0;
  }

  /** Returns true if the calls of a delivery need marks. */
  suspects({ isRepeated, entries }: Delivery<unknown>): boolean {
    return isRepeated === true ||
      this.#mayHaveMarks && entries.some(([id]) => this.#store.has(MARKS + id));
  }

  /** Deletes the mark that this owner has made for a call. Returns false if there is none. */
  unmark(id: string): boolean {
    if (!this.#marked?.delete(id)) return false;
    this.#store.delete(MARKS + id);
    return true;
  }

  /** Marks a call, and the next ones if neither has met a crash. If the call must pause instead, returns that pause. */
  mark(
    id: string,
    { entries, resumed }: Delivery<unknown>,
    paused: LossContext["paused"],
  ): Pause | null {
    const store = this.#store;
    const { wallClock, random } = this.#context;
    const at = wallClock();
    const marked = this.#marked ??= new Set();
    this.#mayHaveMarks = true;
    const rest = entries.slice(entries.findIndex(([one]) => one === id));
    const end = rest.findIndex(([one]) => store.has(MARKS + one));
    const batch = end < 0 ? rest : rest.slice(0, end);
    if (batch.length > 1) {
      for (const [one] of batch) {
        store.set(MARKS + one, { count: 0, at });
        marked.add(one);
      }
      return null;
    }
    const last = store.get<Mark>(MARKS + id);
    const losses = last?.count ?? 0;
    const save = (next: Losses): void => store.set(MARKS + id, { ...next, at });
    // A retry by hand ends the pause after this loss, and no later one.
    if (resumed?.[id] === losses) save({ count: losses + 1 });
    else {
      const until = countLoss(last, save, 0, { wallClock, random, paused });
      if (until !== null) return { losses, time: until - at };
    }
    marked.add(id);
    return null;
  }
}
