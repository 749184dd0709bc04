/**
 * Finds the messages that a wait has **swallowed**: the function had left the wait behind, and now waits for that name again.
 *
 * A wait that loses a race directly only keeps its message: see `readers.ts`. Behind `then` or an async function, it resolves,
 * and its code may drop the message. Two observations show that:
 *
 * - The message, or a step that follows from it, settles an argument of a race that had lost before. That is **certain**.
 * - The wait seems to be inside such an argument, or nothing visible follows from the message, as in a race built with
 *   `new Promise`. A helper that the function awaits only later looks the same. So the execution replays the history with
 *   the message at the newer wait, and takes it for swallowed only if the function then goes on.
 */
import { quoted } from "@devts/node/internal";
import { type StepRow, titleOf } from "../rows.ts";
import type { RunError } from "../types.ts";
import { type Call, messageNamesOf } from "./calls.ts";
import { countUses, type Interest } from "./interest.ts";

/** A message that the function has got. */
export interface Delivery {
  readonly call: Call;
  readonly name: string;
  /** The number of steps that the function had asked for, and of its turns. */
  readonly steps: number;
  readonly turn: number;
  /** The message from which its wait follows. */
  readonly cause: Delivery | undefined;
  isCertain?: true;
  /** The last wait with which a replay has not gone on. */
  clearedFor?: Call;
}

/** A message that may be swallowed, and the wait that would have got it. */
export interface Suspicion {
  readonly delivery: Delivery;
  readonly reader: Call;
}

export class Swallowed {
  /** The suspects for each name, the oldest first. */
  readonly #suspects = new Map<string, Set<Delivery>>();
  /** The waits for each name, the latest last. Some have ended. */
  readonly #waits = new Map<string, Call[]>();
  readonly #causes = new WeakMap<Call, Delivery>();
  /** The message from which this turn follows. */
  #cause: Delivery | undefined;
  /** The message of this turn, until something follows from it. */
  #unheard: Delivery | undefined;
  /** The wrappers that had lost, and have settled in this turn. */
  readonly #losers: Interest[] = [];
  #uses = 0;
  #steps = 0;
  #turn = 0;
  #hasGoneOn = false;

  /** Number of turns so far. */
  get turn(): number {
    return this.#turn;
  }

  /** `true` if the function has asked for a step in its last turn, or has ended. */
  get hasGoneOn(): boolean {
    return this.#hasGoneOn;
  }

  /** The messages that are certain to be swallowed, and that no wait wants. */
  get certain(): Delivery[] {
    return [...this.#suspects.values()].flatMap((all) => [...all])
      .filter(({ isCertain }) => isCertain);
  }

  beginTurn(): void {
    this.endTurn();
    this.#uses = countUses();
    this.#turn++;
    this.#cause = undefined;
    this.#hasGoneOn = false;
  }

  /** Notes the step with whose end this turn begins. */
  settled(call: Call, row: StepRow): void {
    const cause = this.#cause = this.#causes.get(call);
    for (const name of messageNamesOf(call)) {
      const suspects = this.#suspects.get(name);
      for (const one of suspects ?? []) {
        // A later wait has been checked, and the run has gone on.
        const isOver = row.takenFrom
          ? row.takenFrom === one.call.key
          : call.n > one.steps;
        if (isOver) suspects?.delete(one);
        else if (!row.takenFrom) break;
      }
    }
    const { hasLost, wasUsed } = call.interest;
    if (row.kind !== "waitFor" || !row.value || hasLost || !wasUsed) return;
    const [name, steps, turn] = [
      row.message ?? call.name,
      this.#steps,
      this.#turn,
    ];
    this.#cause = this.#unheard = { call, name, steps, turn, cause };
    if (call.interest.wrapper?.hasLost) this.#suspect(this.#cause);
  }

  asked(call: Call): void {
    this.#steps = call.n;
    this.wentOn();
    if (this.#cause) this.#causes.set(call, this.#cause);
    for (const name of messageNamesOf(call)) {
      this.#waits.getOrInsertComputed(name, () => []).push(call);
    }
  }

  /** Notes that the function has asked for a step, or has ended. */
  wentOn(): void {
    this.#hasGoneOn = true;
    this.heard();
  }

  /** Notes that code which the run awaits has reacted in this turn. */
  heard(): void {
    this.#unheard = undefined;
  }

  /** Notes that a wrapper settles which has lost, or a branch of such a join. */
  reachedLoser(wrapper: Interest): void {
    this.#losers.push(wrapper);
  }

  /** Returns the next message that an open wait may lack. */
  next(): Suspicion | undefined {
    for (const [name, suspects] of this.#suspects) {
      if (suspects.size === 0) this.#suspects.delete(name);
      const reader = this.#latestOpen(name);
      for (const delivery of reader ? suspects : []) {
        const { call, isCertain, clearedFor } = delivery;
        if (!reader || reader === clearedFor) continue;
        // Waits of one turn are siblings, of which none replaces another.
        if (isCertain || reader.turn > call.turn) return { delivery, reader };
      }
    }
  }

  #latestOpen(name: string): Call | undefined {
    const waits = this.#waits.get(name) ?? [];
    while (waits.at(-1)?.row?.order !== undefined) waits.pop();
    return waits.findLast(({ row, interest }) =>
      row?.order === undefined && !interest.mayHaveLost
    );
  }

  /** Judges the turn that is over. Call it before any other code runs. */
  endTurn(): void {
    if (this.#unheard && countUses() === this.#uses) {
      this.#suspect(this.#unheard);
    }
    this.#unheard = undefined;
    for (const loser of this.#losers.splice(0)) {
      const chain: Delivery[] = [];
      let one = this.#hasGoneOn ? undefined : this.#cause;
      for (; one && one.turn > loser.lostIn; one = one.cause) {
        one.isCertain = true;
        this.#suspect(one);
        chain.push(one);
      }
      loser.atNextUse(() => {
        for (const one of chain) this.#suspects.get(one.name)?.delete(one);
      });
    }
  }

  #suspect(delivery: Delivery): void {
    this.#suspects.getOrInsertComputed(delivery.name, () => new Set())
      .add(delivery);
  }
}

/** Returns the error of a run whose message was swallowed. */
export function swallowedError({ delivery, reader }: Suspicion): RunError {
  const [older, newer] = [delivery.call, reader]
    .map(({ key }) => quoted(titleOf(key)));
  return {
    name: "TypeError",
    message:
      `the step ${older} has taken a message after it had lost a race, and the step ${newer} waits for it in vain. Pass the wait itself to step.race(), or use step.waitFor(names, { timeout }). A retry of the run gives that message to ${newer}`,
  };
}
