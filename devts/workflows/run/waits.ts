/**
 * The steps of a run that wait: for a time, for a message, or for their next attempt. A `call` waits for its timeout.
 *
 * A wait that has lost a race stays open, as the function may await it again. Until then it is **parked**: it neither
 * takes a message nor times out. If callbacks or an async function stand between the wait and the race, these still
 * need its end. So does a function that races one wait again and again, as it may poll it. The following rules keep such
 * a wait from taking a message that the function expects elsewhere:
 *
 * - The waits of the latest turn come first, and among these the oldest.
 * - The function sees each end before the next message is handed out, and so can ask again.
 * - A wait is **overtaken** if a sleep or another wait of its turn has ended first. Once the function has asked again
 *   beside such a wait, overtaken ones with that name get no message while the run has work that may lead to a new one.
 */
import TinyQueue from "tinyqueue";
import { arrivalOf, type MessageRow } from "../rows.ts";
import { type Call, isChild, isDo, messageNamesOf } from "./calls.ts";
import type { Inbox } from "./inbox.ts";

/** The end of a wait. */
export interface Wakeup {
  readonly call: Call;
  /** The message that has ended it. */
  readonly message?: Offer;
}

/** The oldest unread message with a name. */
interface Offer extends MessageRow {
  readonly name: string;
  /** Name of its row. */
  readonly row: string;
}

interface Wait {
  readonly call: Call;
  readonly due: number;
  /** Orders waits with the same time. */
  readonly n: number;
  isOver: boolean;
}

/** The waits of one turn for one name, the oldest first. */
interface Readers {
  readonly turn: number;
  readonly waits: Set<Wait>;
}

export class Waits {
  readonly #inbox: Inbox;
  readonly #onRace: (name: string) => void;
  /** All waits and some that are over, by their time. */
  readonly #heap = new TinyQueue<Wait>(
    [],
    (a, b) => a.due === b.due ? a.n - b.n : a.due - b.due,
  );
  /** The waits for each name of a message, the latest turn last. That one has some. */
  readonly #readers = new Map<string, Readers[]>();
  /** The names that have got a message or a reader since the last `take`. */
  readonly #changed = new Set<string>();
  /** Messages that may have a reader, in the order of their arrival. */
  readonly #offers = new TinyQueue<Offer>(
    [],
    (a, b) => arrivalOf(a.row) < arrivalOf(b.row) ? -1 : 1,
  );
  /** For each turn, the name of its first sleep or wait that has ended. */
  readonly #winners = new Map<number, string>();
  /** The names that the function has asked for beside an overtaken wait, and those whose message is held back. */
  readonly #raced = new Set<string>();
  readonly #held = new Set<string>();
  /** The names whose message may be swallowed: a wait has taken it after the function had gone on, and no step has followed. */
  readonly #doubtful = new Set<string>();
  /** The one of these that the present turn has added. */
  #newDoubt = "";
  /** The turns of which any step has ended. Only in those can a wait have lost. */
  readonly #decided = new Set<number>();
  readonly #parked = new Set<Wait>();
  /** The steps that are not parked again. */
  readonly #needed = new Set<Call>();
  #count = 0;

  /** `onRace` gets the name of a message for which the function asks beside or after an overtaken wait. */
  constructor(inbox: Inbox, onRace: (name: string) => void) {
    this.#inbox = inbox;
    this.#onRace = onRace;
  }

  /** The earliest time at which a wait ends, in ms since 1970. */
  get next(): number {
    while (this.#heap.peek()?.isOver) this.#heap.pop();
    return this.#heap.peek()?.due ?? Infinity;
  }

  get hasParked(): boolean {
    return this.#parked.size > 0;
  }

  /** Lets the parked waits go on for good. */
  unpark(): void {
    const all = [...this.#parked];
    this.#parked.clear();
    for (const { call, due } of all) {
      this.#needed.add(call);
      this.add(call, due);
    }
  }

  /** Adds a wait. */
  add(call: Call, due: number): void {
    const wait = { call, due, n: this.#count++, isOver: false };
    this.#heap.push(wait);
    for (const name of messageNamesOf(call)) {
      const before = this.#readerOf(name);
      const all = this.#readers.get(name) ?? [];
      let at = all.findLastIndex(({ turn }) => turn <= call.turn);
      if (all[at]?.turn !== call.turn) {
        all.splice(++at, 0, { turn: call.turn, waits: new Set() });
        if (before && this.#isOvertaken(before)) this.#noteRace(name);
      }
      if (this.#doubtful.delete(name)) this.#noteRace(name);
      all[at]?.waits.add(wait);
      this.#readers.set(name, all);
      this.#changed.add(name);
    }
  }

  /** Notes that the function asks for a step in the present turn. */
  followed(): void {
    this.#doubtful.delete(this.#newDoubt);
  }

  /** Notes that the function sees the end of a step, also in a replay. `hasGoneOn`: a later turn has asked for another. */
  settled(call: Call, hasGoneOn: boolean): void {
    const { value, message = call.name } = call.row ?? {};
    const isDoubtful = hasGoneOn && value && call.request.kind === "waitFor" &&
      this.#decided.has(call.turn) && call.promise.mayHaveLost &&
      !this.#doubtful.has(message);
    this.#decided.add(call.turn);
    this.#newDoubt = isDoubtful ? message : "";
    if (isDoubtful) this.#doubtful.add(message);
    if (isDo(call) || isChild(call) || this.#winners.has(call.turn)) return;
    this.#winners.set(call.turn, call.name);
  }

  /** Lets no present wait take a message any more. */
  dropReaders(): void {
    this.#parked.clear();
    this.#readers.clear();
  }

  /** Removes all waits. */
  clear(): void {
    while (this.#heap.length > 0) this.#heap.pop();
    this.dropReaders();
  }

  /** Notes that a message with this name has arrived. */
  received(name: string): void {
    if (this.#readers.has(name)) this.#changed.add(name);
  }

  /**
   * Removes the next waits that are over, and returns them in the order of their ends. So after downtime, a race has
   * the winner that it would have had. Only the last one can have a message, which the caller deletes before the next
   * call. `hasWork`: a `do` or a `call` is open.
   */
  take(now: number, hasWork: boolean): Wakeup[] {
    const wakeups: Wakeup[] = [];
    const [message, reader] = this.#nextDelivery(hasWork) ?? [];
    // The clock of an earlier owner may have been ahead.
    const arrival = message ? Math.min(message.at, now) : Infinity;
    while (this.next <= now && this.next < arrival) {
      const wait = this.#heap.pop();
      if (wait && !this.#park(wait)) wakeups.push({ call: this.#end(wait) });
    }
    if (
      message && reader &&
      wakeups.every(({ call }) => isDo(call) || isChild(call))
    ) {
      wakeups.push({ call: this.#end(reader), message });
      this.#changed.add(message.name);
    }
    return wakeups;
  }

  /** Returns the oldest message that a wait may take, and that wait. */
  #nextDelivery(hasWork: boolean): readonly [Offer, Wait] | null {
    // The work may have ended, or the function may await their waits again.
    for (const name of this.#held) this.#changed.add(name);
    this.#held.clear();
    for (const name of this.#changed) {
      const [row, message] = this.#inbox.next(name) ?? [];
      if (row && message) this.#offers.push({ ...message, name, row });
    }
    this.#changed.clear();
    for (let offer; (offer = this.#offers.peek()); this.#offers.pop()) {
      const { name, row } = offer;
      const reader = this.#readerOf(name);
      if (!reader || !this.#inbox.isUnread(row)) continue;
      const hasLost = this.#raced.has(name) && this.#isOvertaken(reader);
      if (hasLost && hasWork) this.#held.add(name);
      else return [offer, reader];
    }
    return null;
  }

  /** Returns the wait that gets the next message with a name. */
  #readerOf(name: string): Wait | undefined {
    for (;;) {
      const wait = this.#readers.get(name)?.at(-1)?.waits.values().next().value;
      if (!wait || !this.#park(wait)) return wait;
    }
  }

  /** Removes a wait for a message until the function listens to it again. Returns false if it does now. */
  #park(wait: Wait): boolean {
    const { call, call: { promise, request }, due } = wait;
    if (request.kind !== "waitFor" || promise.audience !== "nobody") {
      return false;
    }
    if (promise.isKept || this.#needed.has(call)) return false;
    this.#parked.add(wait);
    promise.onListen = () => this.#parked.delete(wait) && this.add(call, due);
    this.#end(wait);
    return true;
  }

  #isOvertaken({ call: { turn, name } }: Wait): boolean {
    return (this.#winners.get(turn) ?? name) !== name;
  }

  #noteRace(name: string): void {
    this.#raced.add(name);
    this.#onRace(name);
  }

  #end(wait: Wait): Call {
    for (const name of messageNamesOf(wait.call)) {
      const all = this.#readers.get(name) ?? [];
      all.findLast(({ turn }) => turn === wait.call.turn)?.waits.delete(wait);
      while (all.at(-1)?.waits.size === 0) all.pop();
      if (all.length === 0) this.#readers.delete(name);
    }
    wait.isOver = true;
    return wait.call;
  }
}
