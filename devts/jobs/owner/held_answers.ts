/**
 * Implements `awaitCancelled`. A step that learns of the cancellation of its job may compensate at once, while the
 * handler still does the work. So the answer waits until the worker reports that the handler has stopped.
 */
import type { KeyStore, ReplyTo } from "@devts/node/objects/internal";
import { ANSWER, type AnswerRow } from "../rows.ts";
import type { TableContext } from "./table.ts";

/** The answers that wait. The attempts that were aborted within one lease bound their number. */
export class HeldAnswers {
  readonly #store: KeyStore;
  readonly #send: (row: AnswerRow) => void;
  readonly #context: TableContext;
  /** By the tokens of their steps. `end` is the monotonic time at which one is sent anyway, in ms. */
  readonly #all = new Map<string, AnswerRow & { readonly end: number }>();

  /** Continues with the stored answers that have these tokens. */
  constructor(
    store: KeyStore,
    tokens: readonly string[],
    send: (row: AnswerRow) => void,
    context: TableContext,
  ) {
    this.#store = store;
    this.#send = send;
    this.#context = context;
    for (const token of tokens) {
      const row = store.get<AnswerRow>(ANSWER + token);
      if (row) this.#hold(row);
    }
  }

  has([, , token]: ReplyTo): boolean {
    return this.#all.has(token);
  }

  add(row: AnswerRow): void {
    this.#store.set(ANSWER + row.replyTo[2], row);
    this.#hold(row);
  }

  #hold(row: AnswerRow): void {
    const { now, wallClock, rules } = this.#context;
    const end = now() + rules.lease - Math.max(0, wallClock() - row.since);
    this.#all.set(row.replyTo[2], { ...row, end });
  }

  /** Sends those whose handlers have stopped, or whose time is over. Returns the time until the next one is, in ms. */
  release(hasStopped?: (row: AnswerRow) => boolean): number {
    let next = Infinity;
    for (const [token, row] of this.#all) {
      const left = row.end - this.#context.now();
      if (left > 0 && !hasStopped?.(row)) {
        next = Math.min(next, left);
        continue;
      }
      this.#all.delete(token);
      this.#store.delete(ANSWER + token);
      this.#send(row);
    }
    return next;
  }
}
