/** Each article is an object with the key `SELLER/SKU`. It runs one call at a time, so no item is sold twice. */
import { DefinedObject } from "@devts/devts/define";
import { z } from "zod";
import { define } from "../env.ts";
import { type Level, SoldOut } from "../model.ts";

/** The schemas give the store its types, and refuse a row in another format. */
const rows = {
  level: z.object({ free: z.int(), held: z.int(), sold: z.int() }),
};

export class Stock extends DefinedObject.withRows(rows) {
  level(): Level {
    return this.store.get("level") ?? { free: 0, held: 0, sold: 0 };
  }

  restock(qty: number): void {
    this.#add({ free: qty });
  }

  reserve(qty: number): void {
    if (this.level().free < qty) throw new SoldOut(`${this.key} is sold out`);
    this.#add({ free: -qty, held: qty });
  }

  release(qty: number): void {
    this.#add({ free: qty, held: -qty });
  }

  sell(qty: number): void {
    this.#add({ held: -qty, sold: qty });
  }

  #add({ free = 0, held = 0, sold = 0 }: Partial<Level>): void {
    const old = this.level();
    this.store.set("level", {
      free: old.free + free,
      held: old.held + held,
      sold: old.sold + sold,
    });
  }
}

export const stock = define.objects("stock", Stock);
