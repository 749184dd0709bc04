/**
 * Follows the waits that lose a race behind `then` or an async function. That code may count the message, or set a
 * flag. So such a wait must get its message, and cannot give it back. It is a mistake only if the function then asks
 * for the same name again, and expects the message there.
 */
import { type Call, messageNamesOf } from "./calls.ts";
import type { Interest } from "./races.ts";

/** What the function does wrong, with the name of the message. */
export interface Mistakes {
  /** It asks again while such a wait is open. */
  asksBeside(name: string): void;
  /** It asks again after such a wait has taken a message. */
  hasMissed(name: string, wait: Call): void;
}

export class WrappedWaits {
  readonly #mistakes: Mistakes;
  /** The latest wait for each name, until it settles. */
  readonly #latest = new Map<string, Call>();
  /** The names for which the function has asked beside such a wait. */
  readonly #repeated = new Set<string>();
  /** The waits whose messages have led only to a race that was decided, by the names of these. */
  readonly #missed = new Map<string, Call>();
  /** The message of the present turn with its wait, until the function goes on to another step. */
  #delivered: readonly [name: string, wait: Call] | null = null;

  constructor(mistakes: Mistakes) {
    this.#mistakes = mistakes;
  }

  /** Returns true if the function replaces such waits, so that a newer one is likely to follow this one. */
  isStale({ interest }: Call, name: string): boolean {
    return this.#repeated.has(name) && isWrappedLoser(interest);
  }

  /** Notes that the function asks for a step. */
  asked(call: Call): void {
    if (this.#delivered) this.#forget(...this.#delivered);
    this.#delivered = null;
    for (const name of messageNamesOf(call)) {
      const [latest, missed] = [this.#latest.get(name), this.#missed.get(name)];
      this.#latest.set(name, call);
      this.#missed.delete(name);
      if (missed && !call.row) this.#mistakes.hasMissed(name, missed);
      if (!latest || !isWrappedLoser(latest.interest)) continue;
      this.#repeated.add(name);
      this.#mistakes.asksBeside(name);
    }
  }

  /** Notes the step with whose end a turn begins. */
  settled(call: Call): void {
    const { kind, value, message = call.name } = call.row ?? {};
    this.#delivered = kind === "waitFor" && value ? [message, call] : null;
    for (const name of messageNamesOf(call)) {
      if (this.#latest.get(name) === call) this.#latest.delete(name);
    }
  }

  /** Notes that a promise settles after it has lost. The function can still read it. */
  settledLate(loser: Interest): void {
    const delivered = this.#delivered;
    if (!delivered || loser.isStep) return;
    this.#missed.set(...delivered);
    loser.onUse = () => this.#forget(...delivered);
  }

  #forget(name: string, wait: Call): void {
    if (this.#missed.get(name) === wait) this.#missed.delete(name);
  }
}

function isWrappedLoser({ mayHaveLost, hasLost }: Interest): boolean {
  return mayHaveLost && !hasLost;
}
