/**
 * One watch in one request. It begins at the client's cursor if all events since are known, and otherwise with the
 * state. From then on it passes on each event of the journal once, in order.
 */
import { type Cursor, cursorOf } from "./cursors.ts";
import type { Definition } from "../definition.ts";
import { Refusal } from "../errors.ts";
import { answerGap, askGap, journalAt } from "./gaps.ts";
import type { Handover } from "./handovers.ts";
import type { Journal, Reader, Run } from "./journal.ts";
import { Journals, type WatchedObjects } from "./journals.ts";
import { type Texts, textsOf } from "./texts.ts";

/** All gateways of a process share the journals of their objects, as a node has one handler for its peers. */
const known = new WeakMap<object, Journals>();

/** Returns the journals of some objects, which keep as much as the limits of a gateway ask for, or more. */
export function journalsOf(
  objects: WatchedObjects,
  limits: Pick<Definition["limits"], "buffer" | "watchesPerUser">,
): Journals {
  const journals = known.get(objects) ?? new Journals(objects);
  if (!known.has(objects)) {
    known.set(objects, journals);
    journals.source.answer((question) => answerGap(journals, question));
  }
  journals.maxEach = Math.max(journals.maxEach, limits.buffer);
  journals.maxIdleOfUser = Math.max(
    journals.maxIdleOfUser,
    2 * limits.watchesPerUser,
  );
  return journals;
}

/** Receives the messages of a watch. */
export interface Receiver {
  /**
   * Gets the state, or `null` if the client's own is still valid; the ticket for that position; and the events
   * since. It is called again after a gap.
   */
  begin(state: Texts | null, ticket: string, missed: readonly Texts[]): void;
  event(event: Texts): void;
  /** Gets the error that has ended the watch. */
  failed(error: unknown): void;
}

/** Follows a key for a user. It never calls its receiver from the constructor. */
export class Follower implements Reader {
  readonly #journals: Journals;
  readonly #journal: Journal;
  readonly #user: string;
  readonly #receiver: Receiver;
  readonly #release: () => void;
  /** The client's cursor, until this has tried it. */
  #cursor: Cursor | null;
  /** The last event that the client has; `null` until the watch has begun. */
  #at: number | null = null;
  /** The watch that only serves to get the state. */
  #asking: Disposable | null = null;
  /** Is called after each event while a handover waits for those before its state. */
  #onProgress: (() => void) | null = null;
  #isStopped = false;

  /** @throws {Refusal} If the node has closed. */
  constructor(
    journals: Journals,
    user: string,
    key: string,
    cursor: Cursor | null,
    receiver: Receiver,
  ) {
    this.#journals = journals;
    this.#user = user;
    this.#receiver = receiver;
    const own = cursor && journalAt(journals, user, key, cursor);
    const isForeign = journals.hasPositions &&
      cursor?.node !== journals.source.id;
    this.#cursor = own || isForeign ? cursor : null;
    this.#journal = own ?? journals.open(key);
    this.#release = journals.read(this.#journal, this, user);
    // A new journal calls `start`.
    if (this.#journal.run) queueMicrotask(() => this.#enter(null));
  }

  stop(): void {
    this.#isStopped = true;
    this.#stopAsking();
    this.#release();
  }

  /** Asks for the state, and calls back once the receiver has exactly the events before it: with `null` if it cannot. */
  handOver(done: (handover: Handover | null) => void): void {
    const { key, run } = this.#journal;
    if (!run || !this.#journals.hasPositions) return done(null);
    this.#asking = this.#journals.source.watch(key, {
      start: (value, { epoch, n }) => {
        const state = textsOf(value);
        this.#onProgress = (): void => {
          const isSameRun = this.#journal.run === run && epoch === run.epoch;
          if (this.#isStopped || isSameRun && (this.#at ?? n) < n) return;
          const cursor = cursorOf(`${this.#ticket(run, n)}.0`);
          done(
            isSameRun && this.#at === n && cursor ? { state, cursor } : null,
          );
        };
        this.#onProgress();
      },
      event() {},
      failed: () => done(null),
    });
  }

  start(state: Texts, n: number): void {
    if (this.#cursor) this.#enter(state);
    else this.#begin(state, n, n, []);
  }

  event(event: Texts, n: number): void {
    // This server may be behind the one that the client has come from.
    if (this.#isStopped || this.#at === null || n <= this.#at) return;
    this.#at = n;
    this.#receiver.event(event);
    this.#onProgress?.();
  }

  failed(error: unknown): void {
    if (this.#isStopped) return;
    this.stop();
    this.#receiver.failed(error);
  }

  /** Begins in the journal's present run. `state` is the one that it has started with just now. */
  async #enter(state: Texts | null): Promise<void> {
    const journal = this.#journal;
    const { key, run, first } = journal;
    const cursor = this.#cursor;
    this.#cursor = null;
    if (this.#isStopped || this.#at !== null) return;
    if (cursor && cursor.run === run?.id) {
      if (cursor.n >= first) return this.#begin(null, cursor.n, cursor.n, []);
    } else if (cursor && cursor.epoch === run?.epoch) {
      // A busy journal drops its oldest events meanwhile, so it is only relied on for those that come.
      const to = journal.last;
      const gap = await askGap(
        this.#journals.source,
        this.#user,
        key,
        cursor,
        to,
      );
      if (this.#isStopped || this.#at !== null) return;
      const from = Math.max(to, cursor.n);
      if (gap && from >= journal.first) {
        return this.#begin(null, cursor.n, from, gap);
      }
    }
    if (state && first >= journal.first) this.#begin(state, first, first, []);
    else this.#askState();
  }

  #askState(): void {
    const journal = this.#journal;
    if (!this.#journals.hasPositions) {
      return this.failed(new Refusal(503, "Events are missing: connect again"));
    }
    this.#stopAsking();
    this.#asking = this.#journals.source.watch(journal.key, {
      start: (state, { epoch, n }) => {
        // With another owner, the journal is about to start again.
        if (this.#at !== null || epoch !== journal.run?.epoch) return;
        if (n >= journal.first) this.#begin(textsOf(state), n, n, []);
        else if (!this.#isStopped) this.#askState();
      },
      event() {},
      failed: (error) => void (this.#at === null && this.failed(error)),
    });
  }

  /** Begins at the position `n`, with the events of `gap` up to `from`, and those of the journal after that. */
  #begin(
    state: Texts | null,
    n: number,
    from: number,
    gap: readonly Texts[],
  ): void {
    const journal = this.#journal;
    const { run, last } = journal;
    if (this.#isStopped || !run) return;
    this.#stopAsking();
    this.#at = Math.max(from, last);
    this.#receiver.begin(state, this.#ticket(run, n), [
      ...gap,
      ...journal.between(from, last),
    ]);
  }

  #ticket({ id, epoch }: Run, n: number): string {
    const { signer, source } = this.#journals;
    const place = { node: source.id, run: id, epoch, n };
    return signer.ticket(this.#user, this.#journal.key, place);
  }

  #stopAsking(): void {
    this.#asking?.[Symbol.dispose]();
    this.#asking = null;
  }
}
