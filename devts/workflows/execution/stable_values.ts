/**
 * Implements `step.now()` and `step.random()`. Both derive from what the history has anyway. So they cost no commit, and
 * a deploy can add or remove them.
 */
import { digestOf } from "../../work/attempts/receipts.ts";
import type { Head, StepRow } from "../rows.ts";

export class StableValues {
  readonly #nonce: string;
  #now: number;
  /** The step whose end has begun this turn, and the number of draws since. A further draw thus changes no other turn. */
  #step = "";
  #draws = 0;

  constructor({ nonce, started }: Pick<Head, "nonce" | "started">) {
    this.#nonce = nonce;
    this.#now = started;
  }

  /** Notes the end of a step that the function sees. */
  settled(key: string, { ended = 0 }: StepRow): void {
    // The clocks of two owners may differ.
    this.#now = Math.max(this.#now, ended);
    this.#step = key;
    this.#draws = 0;
  }

  now(): number {
    return this.#now;
  }

  random(): number {
    const hex = digestOf(`${this.#nonce} ${this.#step} ${++this.#draws}`);
    return parseInt(hex, 16) / 16 ** hex.length;
  }
}
