/** The recent events of a key on one server, from which its clients continue between their requests. */
import type { Position, PositionHandler } from "@devts/node/objects/internal";
import { type Texts, textsOf } from "./texts.ts";

/** The events from one state to the next, which have no gap. */
export interface Run {
  readonly id: string;
  readonly epoch: number;
}

/** Follows a journal. */
export interface Reader {
  /** Gets a new state, after which all earlier positions are void. */
  start(state: Texts, n: number): void;
  event(event: Texts, n: number): void;
  failed(error: unknown): void;
}

/** The set of journals, as one journal uses it. */
export interface JournalHost {
  now(): number;
  /** Returns the length that a journal may have, after one has grown or shrunk by some characters. */
  resized(change: number): number;
}

interface Entry {
  readonly texts: Texts;
  readonly at: number;
}

/** Estimated size of an event without its text, in characters. */
const OVERHEAD = 64;

/** Records the events of a key, and passes them on to its readers. */
export class Journal implements PositionHandler {
  readonly readers = new Set<Reader>();
  /** `null` until the first state. */
  run: Run | null = null;
  /** The number of the last event. */
  last = 0;
  readonly #host: JournalHost;
  /** The events up to `last`, from the index `#head` on. */
  #entries: (Entry | undefined)[] = [];
  #head = 0;
  #length = 0;

  constructor(readonly key: string, host: JournalHost) {
    this.#host = host;
  }

  /** The earliest position from which it has all events. */
  get first(): number {
    return this.last - (this.#entries.length - this.#head);
  }

  start(state: unknown, { epoch, n }: Position): void {
    this.expire(Infinity);
    this.run = { id: crypto.randomUUID().slice(-12), epoch };
    this.last = n;
    const texts = textsOf(state);
    for (const reader of [...this.readers]) reader.start(texts, n);
  }

  event(event: unknown, { n }: Position): void {
    const texts = textsOf(event);
    this.last = n;
    this.#entries.push({ texts, at: this.#host.now() });
    const room = this.#resize(lengthOf(texts));
    while (this.#length > room && this.first < n - 1) this.#shift();
    for (const reader of [...this.readers]) reader.event(texts, n);
  }

  failed(error: unknown): void {
    for (const reader of [...this.readers]) reader.failed(error);
  }

  /** Returns the events after `from`, which must not be before `first`, up to `to`. */
  between(from: number, to: number): Texts[] {
    const offset = this.#head - this.first;
    return this.#entries.slice(from + offset, Math.max(from, to) + offset)
      .flatMap((entry) => entry?.texts ?? []);
  }

  /** Drops the events from before a time. */
  expire(time: number): void {
    while ((this.#entries[this.#head]?.at ?? Infinity) < time) this.#shift();
  }

  #shift(): void {
    const entry = this.#entries[this.#head];
    this.#entries[this.#head++] = undefined;
    if (entry) this.#resize(-lengthOf(entry.texts));
    if (2 * this.#head < this.#entries.length) return;
    this.#entries = this.#entries.slice(this.#head);
    this.#head = 0;
  }

  #resize(change: number): number {
    this.#length += change;
    return this.#host.resized(change);
  }
}

function lengthOf({ typed, plain }: Texts): number {
  return OVERHEAD + typed.length + (plain === typed ? 0 : plain?.length ?? 0);
}
