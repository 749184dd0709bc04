/** The messages that a seek has skipped after their handlers had begun: see `../../work/attempts/doubts.ts`. */
import type { ReportFailure } from "@devts/node/internal";
import type { Item } from "@devts/node/objects/internal";
import {
  type Doubt,
  Doubts,
  type DoubtsContext,
} from "../../work/attempts/doubts.ts";
import type { Receipts } from "../../work/attempts/receipts.ts";
import { pieceOf } from "../identity.ts";
import type { Finished, HandlerItems, Report } from "../messages.ts";
import type { DeadLetters } from "./dead_letters.ts";
import type { Begun, GroupContext } from "./group.ts";
import { padded, prefixOf, SKIPPED } from "./rows.ts";

/** The error of the dead letter that such a message can become. */
const UNFINISHED =
  "a seek has skipped it after its once() had committed, and its handler has not finished, so what that publishes after once() is missing. Retry it to finish the handler, or discard it";

interface SkippedRow extends Begun, Doubt {
  readonly consumer: string;
}

/** The dependencies of {@linkcode Skipped}. */
export interface SkippedContext
  extends
    Omit<DoubtsContext<SkippedRow>, "prefix" | "find" | "found">,
    Pick<GroupContext, "post" | "rely" | "warn"> {
  readonly reportFailure: ReportFailure;
  receiptsOf(consumer: string): Pick<Receipts, "find">;
  deadOf(consumer: string): DeadLetters | undefined;
}

/** The skipped messages of all consumers of a topic. */
export class Skipped {
  readonly #context: SkippedContext;
  readonly #doubts: Doubts<SkippedRow>;

  constructor(context: SkippedContext) {
    this.#context = context;
    this.#doubts = new Doubts({
      ...context,
      prefix: SKIPPED,
      find: (rows) => this.#find(rows),
      found: (name, row) => this.#bury(name, row),
    });
  }

  add(consumer: string, all: readonly Begun[]): void {
    const since = this.#context.wallClock();
    for (const one of all) {
      const row = { ...one, consumer, since };
      this.#doubts.add(nameOf(consumer, one.task.position), row);
    }
  }

  has(consumer: string, position: number): boolean {
    return this.#doubts.get(nameOf(consumer, position)) !== undefined;
  }

  /** Returns the positions of those of a consumer. */
  positions(consumer: string): number[] {
    return this.#doubts.entries()
      .filter(([, row]) => row.consumer === consumer)
      .map(([, { task }]) => task.position);
  }

  /** Forgets those of a consumer from a position on, as it handles them again or is gone. */
  forget(consumer: string, from: number): void {
    for (const position of this.positions(consumer)) {
      if (position >= from) this.#doubts.delete(nameOf(consumer, position));
    }
  }

  /** Takes the successes of handlers that have lost their messages, and posts their items. */
  finish(
    { consumer, session, done, commits }: Finished,
    published: readonly HandlerItems<Item[]>[],
  ): void {
    const { rely, post } = this.#context;
    const isSkipped = (position: number): boolean =>
      this.#doubts.get(nameOf(consumer, position))?.session === session;
    if (this.#doubts.size === 0 || !done.some(isSkipped)) return;
    if (!commits.every((commit) => rely?.(commit) ?? true)) return;
    const finished = new Set(done.filter(isSkipped));
    for (const [positions, items] of published) {
      // Its handler has published only inside `once`, so nothing is missing.
      if (items.length === 0) continue;
      // The rest of its batch runs again, and may publish the same.
      if (positions.every((at) => finished.has(at))) post(items);
      else for (const at of positions) finished.delete(at);
    }
    for (const at of finished) this.#doubts.delete(nameOf(consumer, at));
  }

  /** Notes which handlers of a worker have ended. */
  hear({ worker, session, turn, held, isAborting }: Report): void {
    this.#doubts.hear(
      worker,
      (row) =>
        isAborting || turn <= row.turn ||
        session === row.session && held.length > 0,
    );
  }

  /** See {@linkcode Doubts.check}. */
  check(): number {
    return this.#doubts.check();
  }

  async #find(rows: readonly SkippedRow[]): Promise<(boolean | null)[]> {
    const answers = new Map<SkippedRow, boolean | null>();
    for (const [name, own] of Map.groupBy(rows, (row) => row.consumer)) {
      const found = await this.#context.receiptsOf(name)
        .find(own.map(({ task, round }) => pieceOf(task, round)));
      own.forEach((row, at) => answers.set(row, found[at] ?? null));
    }
    return rows.map((row) => answers.get(row) ?? null);
  }

  #bury(name: string, { consumer, task }: SkippedRow): void {
    const { deadOf, warn, reportFailure } = this.#context;
    const dead = deadOf(consumer);
    const message =
      `message ${task.position} of the consumer "${consumer}" has failed: ${UNFINISHED}`;
    if (dead && !dead.hasRoom) {
      return warn(`${message}. First make room among the dead letters`);
    }
    this.#doubts.delete(name);
    dead?.set({ ...task, error: UNFINISHED });
    warn(message);
    reportFailure({
      error: new Error(message),
      kind: "message",
      id: task.record.id || String(task.position),
      name: consumer,
      attempt: task.attempts + 1,
      isLast: true,
    });
  }
}

function nameOf(consumer: string, position: number): string {
  return prefixOf("", consumer) + padded(position);
}
