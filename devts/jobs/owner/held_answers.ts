/**
 * Implements `awaitCancelled`. The handler of a cancelled job may still do the work, and a step that learns of the
 * cancellation may compensate at once. So the answer waits until the worker reports that the handler has stopped.
 */
import type { KeyStore, ReplyTo } from "@devts/node/objects/internal";
import type { ChildAnswer } from "../../work/children.ts";
import { ANSWER, type AnswerRow } from "../rows.ts";
import type { TableContext } from "./table.ts";

/** The answers that wait. The attempts that were aborted within one lease bound their number. */
export class HeldAnswers {
  readonly #store: KeyStore;
  readonly #send: (replyTo: ReplyTo, answer: ChildAnswer) => void;
  readonly #context: TableContext;
  /** By the names of their rows. `end` is the monotonic time at which one is sent anyway, in ms. */
  readonly #all = new Map<string, AnswerRow & { readonly end: number }>();

  /** Continues with the stored answers that have these names. */
  constructor(
    store: KeyStore,
    names: readonly string[],
    send: (replyTo: ReplyTo, answer: ChildAnswer) => void,
    context: TableContext,
  ) {
    this.#store = store;
    this.#send = send;
    this.#context = context;
    for (const name of names) {
      const row = store.get<AnswerRow>(ANSWER + name);
      if (row) this.#hold(row);
    }
  }

  /** Returns the answer that waits for a step. */
  to([, , token]: ReplyTo): AnswerRow | undefined {
    return this.#all.get(token);
  }

  /** Returns the answer that waits for an attempt. */
  of(worker: string, id: string, added: number): AnswerRow | undefined {
    return this.#all.values().find((one) =>
      one.worker === worker && one.id === id && one.added === added
    );
  }

  /** Sends a result instead, as the job has succeeded after all. */
  succeed(row: AnswerRow, bytes: Uint8Array, notes?: Uint8Array): void {
    this.#release(row, { kind: "done", value: { bytes, notes } });
  }

  /** Lets no result of a job count any more, as the job was retried, or it or its run was removed. */
  disown(id: string): void {
    for (const { end: _, ...row } of this.#all.values()) {
      if (row.id === id) this.add({ ...row, counts: false });
    }
  }

  #release(row: AnswerRow, answer: ChildAnswer): void {
    this.#all.delete(nameOf(row));
    this.#store.delete(ANSWER + nameOf(row));
    if (row.replyTo) this.#send(row.replyTo, answer);
  }

  add(row: AnswerRow): void {
    this.#store.set(ANSWER + nameOf(row), row);
    this.#hold(row);
  }

  #hold(row: AnswerRow): void {
    const { now, wallClock, rules } = this.#context;
    const end = now() + rules.lease - Math.max(0, wallClock() - row.since);
    this.#all.set(nameOf(row), { ...row, end });
  }

  /** Sends those whose workers report that their handlers have stopped. */
  report(hasStopped: (row: AnswerRow) => boolean): void {
    for (const row of this.#all.values()) {
      if (hasStopped(row)) this.#release(row, { kind: row.kind });
    }
  }

  /** Sends those whose workers are lost, or whose time is over. Returns the time until the next one is, in ms. */
  giveUp(isLost?: (worker: string) => boolean): number {
    let next = Infinity;
    for (const row of this.#all.values()) {
      const left = row.end - this.#context.now();
      if (left > 0 && !isLost?.(row.worker)) {
        next = Math.min(next, left);
        continue;
      }
      if (row.counts) this.#context.warn(inDoubt(row.id));
      this.#release(row, { kind: row.kind });
    }
    return next;
  }
}

/** Returns the warning for a job that will not repeat an attempt whose end is unknown. */
export function inDoubt(id: string, verb = "cancelled"): string {
  return `the job ${
    JSON.stringify(id)
  } was ${verb}, but an attempt of it has not reported its end: check whether that has done part of its work`;
}

function nameOf({ replyTo, added, id }: AnswerRow): string {
  return replyTo?.[2] ?? `${added}/${id}`;
}
