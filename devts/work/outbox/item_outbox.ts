/**
 * What the function of `once` publishes must commit with its SQL, and so cannot enter the outbox of an object. It
 * becomes one row of the outbox table, which a node then moves into the outbox of its queue, topic or run.
 *
 * These rows have a name of their own in the table, so that they never wait behind jobs for which a queue has no room.
 */
import type { Scope } from "@devts/node";
import type { OutboxReader, OutboxRow } from "@devts/node/internal";
import type { ObjectContext } from "@devts/node/objects/internal";
import type { Payloads } from "../attempts/payloads.ts";
import { itemsOf, type Published, sizeOfItems } from "../attempts/published.ts";
import { countFitting } from "../fitting.ts";
import { Mover, type Receiver } from "./mover.ts";
import { OutboxPump, type OutboxPumpContext } from "./pump.ts";
import { type Batch, ITEM_RECEIPT, type Receipt, receive } from "./receipt.ts";

/** The method of a queue, a topic or a run that takes these rows. Its name bars guests, as items can reach any feature. */
export const RECEIVE_ITEMS = "devts: receive";

/** Upper bound for what a row takes in a call besides its items, in bytes. */
const OVERHEAD = 700;

/** The items of one transaction. */
export interface ItemRow {
  /** For a step, the id of its run. */
  readonly id: string;
  /** The id of a receipt of the transaction. */
  readonly receipt: string;
  readonly published: Published;
}

/** The dependencies of an {@linkcode ItemOutbox}. */
export interface ItemOutboxContext
  extends Omit<OutboxPumpContext, "scope" | "mover"> {
  readonly scope: Scope<never>;
  readonly payloads: Payloads;
  readonly receive: Receiver<ItemRow>["receive"];
}

/** The rows of one queue, topic or workflow. */
export class ItemOutbox {
  /** Their name in the table. */
  readonly name: string;
  readonly #context: ItemOutboxContext;
  readonly #mover: Mover<ItemRow>;
  readonly #pump: OutboxPump;

  constructor(context: ItemOutboxContext) {
    const { connection, payloads, receive } = this.#context = context;
    const scope = context.scope.use("once", (own: Scope) => own);
    this.name = scope.name;
    const mover = this.#mover = new Mover(scope, connection.backend.outbox, {
      read: (row) => this.#rowOf(row),
      countFitting: (rows) => countFitting(rows, payloads.max, sizeOf),
      receive,
    });
    this.#pump = new OutboxPump({ ...context, scope, mover });
  }

  /** Moves the committed rows without waiting for a heartbeat, which also makes up for a failure. */
  moveSoon(): void {
    this.flush().catch(() => {});
  }

  /** Moves and deletes the rows that are committed by now, unless their object is full. */
  async flush(): Promise<void> {
    await this.#pump.flush();
  }

  /** Resolves to true if the table has a row under a number. */
  async has(n: number, receipt: string): Promise<boolean> {
    const { outbox } = this.#context.connection.backend;
    const [row] = await outbox.read(this.name, { after: n - 1, through: n });
    return row?.options.receipt === receipt;
  }

  /** Yields the rows that have not been moved. */
  pages(snapshot?: OutboxReader): AsyncIterable<Batch<ItemRow>> {
    return this.#mover.pages(snapshot);
  }

  /** @throws {Error} If the row is forged or malformed. */
  #rowOf({ id, data, options, isFromOnce }: OutboxRow): ItemRow {
    const { scope, payloads } = this.#context;
    const published = isFromOnce && "bytes" in data &&
      payloads.decode(data.bytes);
    if (!Array.isArray(published)) {
      throw new TypeError("only once() adds rows with this name");
    }
    itemsOf(scope.codec, published);
    return { id, receipt: String(options.receipt), published };
  }
}

function sizeOf({ published }: ItemRow): number {
  return OVERHEAD + sizeOfItems(published);
}

/** Puts rows into the outbox of a queue or a topic while that has room: see {@linkcode receive}. */
export function receiveItems(
  object: Pick<ObjectContext, "store" | "post" | "isOutboxFull">,
  codec: Scope["codec"],
  before: number | null,
  batch: Batch<ItemRow>,
): Receipt {
  const post = ({ published }: ItemRow): boolean => {
    if (object.isOutboxFull) return false;
    object.post(itemsOf(codec, published));
    return true;
  };
  return receive(object.store, before, batch, post, ITEM_RECEIPT);
}
