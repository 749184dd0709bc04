/**
 * The open calls of one key, in the order in which this node has made them. The first ones are **out**: they were sent,
 * and not refused. A call is only sent if all before it are out. If one is refused, all from it on are sent again.
 *
 * ```text
 *   out · out · out · waits · waits
 *                     ▲ next
 * ```
 *
 * Each call names the one before it, so the owner notices a gap: see `../owner/calls/turns.ts`.
 */
import { CALL_LIMITS } from "../admission/limits.ts";

/**
 * Maximum number of calls that are out. It is above the number of methods that an object runs at a time. So these
 * cannot fill it, and a call that one of them awaits is refused, and does not wait for ever.
 */
const WINDOW = CALL_LIMITS.window.max;

/** A call in a line. */
export interface LinedCall<Call> {
  readonly number: number;
  previous: Call | null;
  next: Call | null;
  isOut: boolean;
  /** `true` while it waits for a promise, such as the commit of the object that makes it. */
  isHeld: boolean;
  /** `true` while it pauses after a refusal. */
  isPaused: boolean;
}

/** The open calls of a key. */
export class CallLine<Call extends LinedCall<Call>> {
  /** The highest number of a call that was answered. */
  answered = 0;
  /** Number of calls. */
  size = 0;
  /** `true` while calls are being sent, or wait for a slot. */
  isSending = false;
  #last: Call | null = null;
  /** The first call that is not out. */
  #next: Call | null = null;
  #out = 0;

  /** The call that may be sent now. */
  get ready(): Call | null {
    const call = this.#next;
    const waits = !call || call.isHeld || call.isPaused || this.#out >= WINDOW;
    return waits ? null : call;
  }

  /** Adds a call. One that `isOut` has begun on this node, and precedes the calls that its method has made. */
  add(call: Call): void {
    this.size++;
    let previous = this.#last;
    let next: Call | null = null;
    while (previous && previous.number > call.number) {
      next = previous;
      previous = previous.previous;
    }
    this.#link(previous, call);
    this.#link(call, next);
    if (call.isOut) this.#out++;
    else this.#next ??= call;
  }

  remove(call: Call): void {
    this.size--;
    if (call.isOut) this.#out--;
    if (this.#next === call) this.#next = call.next;
    this.#link(call.previous, call.next);
    call.previous = call.next = null;
    call.isOut = false;
  }

  /** Notes that the ready call is out. */
  take(): void {
    const call = this.#next;
    if (!call) return;
    this.#next = call.next;
    this.#out++;
    call.isOut = true;
  }

  /** Lets a call and all after it be sent again. Returns false if it was not out. */
  rewind(call: Call): boolean {
    if (!call.isOut) return false;
    for (let one: Call | null = call; one?.isOut; one = one.next) {
      one.isOut = false;
      this.#out--;
    }
    this.#next = call;
    return true;
  }

  #link(previous: Call | null, next: Call | null): void {
    if (previous) previous.next = next;
    if (next) next.previous = previous;
    else this.#last = previous;
  }
}
