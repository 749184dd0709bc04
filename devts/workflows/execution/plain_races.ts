/**
 * Under the safe rules, a wait that has lost a `Promise.race` swallows the next message. So the run fails if its function
 * waits for that name again.
 */
import { quoted } from "@devts/node/internal";
import type { RunError } from "../types.ts";
import { type Call, messageNamesOf } from "./calls.ts";
import { observe } from "./shared_callbacks.ts";

/** The waits of one execution. */
export class PlainRaces {
  /** For each name, the waits that have lost, and that the function has not used since. */
  readonly #losers = new Map<string, Set<Call>>();
  /** The waits that the function has asked for since the last check. */
  readonly #asked: Call[] = [];
  #settled: Call | null = null;

  /** Notes the step with whose end a turn begins. */
  settled(call: Call): void {
    this.#settled = call;
  }

  asked(call: Call, promise: object): void {
    // Code has reacted to the end of that step, so its message is not swallowed.
    if (this.#settled) this.#revive(this.#settled);
    if (call.request.kind !== "waitFor") return;
    observe(promise, {
      used: () => this.#revive(call),
      decided: () => this.#decided(call),
    });
    if (call.row?.order === undefined) this.#asked.push(call);
  }

  #decided(call: Call): void {
    if (call.interest.state !== "pending") return;
    for (const name of messageNamesOf(call)) {
      this.#losers.set(name, (this.#losers.get(name) ?? new Set()).add(call));
    }
  }

  #revive(call: Call): void {
    for (const name of messageNamesOf(call)) {
      this.#losers.get(name)?.delete(call);
    }
  }

  /** Returns the error of the run if a loser can take the message of a new wait, or has taken it. */
  check(): RunError | null {
    for (const call of this.#asked.splice(0)) {
      for (const name of messageNamesOf(call)) {
        for (const loser of this.#losers.get(name) ?? []) {
          const { order, value } = loser.row ?? {};
          // It has timed out, or was cancelled.
          if (order !== undefined && !value) this.#revive(loser);
          else if (loser.turn < call.turn) return loserError(name, !!value);
        }
      }
    }
    return null;
  }
}

function loserError(name: string, hasTaken: boolean): RunError {
  const harm = hasTaken
    ? "has swallowed a message. Send that again (the history has its data), and"
    : "would swallow the message:";
  const message = `the function waits for ${
    quoted(name)
  } again, but an earlier wait that Promise.race(), any() or all() has left behind ${harm} use step.race(), or await the earlier wait`;
  return { name: "TypeError", message };
}
