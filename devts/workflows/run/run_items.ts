/**
 * Takes what the steps of a run have published inside `once`: see `../../work/outbox/item_outbox.ts`. Each run is
 * another object, so it keeps a receipt for each row, even if it is removed, until the table has lost that row.
 */
import { alarmIn } from "@devts/node/internal";
import type { KeyStore, PendingData } from "@devts/node/objects/internal";
import { itemsOf } from "../../work/attempts/published.ts";
import type { ItemRow } from "../../work/outbox/item_outbox.ts";
import { withItems } from "../../work/outbox/pending_items.ts";
import type { Batch } from "../../work/outbox/receipt.ts";
import { HEAD, LANES, RUN } from "../rows.ts";
import type { WorkflowContext } from "./context.ts";
import type { StoredRun } from "./stored_run.ts";

/** Begins the name of a receipt. */
const TAKEN = "taken/";

/** The receipts of one run. */
export class RunItems {
  readonly #run: StoredRun;
  /** The last call of `receive`. One runs at a time. */
  #last: Promise<unknown> | undefined;

  constructor(run: StoredRun) {
    this.#run = run;
  }

  /** Puts rows into the outbox of the run, in their order. */
  async receive(batch: Batch<ItemRow>): Promise<void> {
    const receive = (): Promise<void> => this.#receive(batch);
    await (this.#last = this.#last?.then(receive, receive) ?? receive());
  }

  async #receive(batch: Batch<ItemRow>): Promise<void> {
    const { store, object, context: { items, scope } } = this.#run;
    for (const [n, row] of batch) {
      if (store.has(TAKEN + row.receipt)) continue;
      // The caller may have read it long ago, and its receipt may have come and gone.
      if (!await items()?.has(n, row.receipt)) continue;
      store.set(TAKEN + row.receipt, true);
      object.post(itemsOf(scope.codec, row.published));
      if (!this.#run.head && object.alarm === null) this.#run.planNow();
    }
  }

  /** Deletes the receipts, after their rows. Returns nothing if there are none. */
  release(): Promise<void> | undefined {
    const { store, context: { items } } = this.#run;
    const receipts = store.names(TAKEN, {});
    if (receipts.length === 0) return;
    return Promise.resolve(items()?.flush()).then(() => {
      for (const name of receipts) store.delete(name);
    });
  }

  /** Deletes all other rows of the run. Its alarm then releases the receipts. */
  clearRun(): void {
    const { store } = this.#run;
    const receipts = store.names(TAKEN, {});
    store.clear();
    for (const name of receipts) store.set(name, true);
    if (receipts.length > 0) this.#run.planNow();
  }
}

/** Adds those rows to the pending data of a workflow. */
export function withRunItems<T>(
  starts: PendingData<T>,
  { scope, rules, items }: Pick<WorkflowContext, "scope" | "rules" | "items">,
): PendingData<T | ItemRow> {
  const pending = withItems(starts, {
    codec: scope.codec,
    outbox: items,
    keyOf: ({ id }) => RUN + id,
    admit(store: KeyStore, { receipt }: ItemRow): boolean {
      if (store.has(TAKEN + receipt)) return false;
      store.set(TAKEN + receipt, true);
      return true;
    },
  });
  return {
    ...pending,
    add: (store, all, post) =>
      pending.add(store, all, post) ??
        (store.has(HEAD)
          ? null
          : alarmIn(LANES.unstarted, scope.wallClock() + rules.keep)),
  };
}
