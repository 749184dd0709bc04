/** Connects an object to its memory budget. */
import type { KeyStore } from "../store/key_store.ts";
import { costOf, type MemoryBudget, Resident } from "./memory_budget.ts";

export class Residence extends Resident {
  readonly #budget: MemoryBudget;
  readonly #store: KeyStore;
  readonly #maxCost: number;

  constructor(
    budget: MemoryBudget,
    store: KeyStore,
    maxCost: number,
    evict: () => boolean,
  ) {
    super(evict);
    this.#budget = budget;
    this.#store = store;
    this.#maxCost = maxCost;
    this.touch();
  }

  /** Notes a use, which may have loaded further rows. */
  touch(): void {
    this.#budget.touch(this);
    this.measure();
  }

  /** Notes a change of the rows. */
  measure(): void {
    const { heldBytes, heldRows } = this.#store;
    this.#budget.resize(
      this,
      Math.min(this.#maxCost, costOf(heldBytes, heldRows)),
    );
  }

  end(): void {
    this.#budget.remove(this);
  }
}
