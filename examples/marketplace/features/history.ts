/** An object is found only by its key, so each change of an order is copied into SQL tables. */
import { record } from "../db/tables.ts";
import { define } from "../env.ts";
import type { OrderEvent } from "../model.ts";

export const events = define.topic<OrderEvent>("events");

/** After a crash, a batch can repeat messages. `unseen` has only those that are not in the tables yet. */
export const history = define.batchConsumer(
  "history",
  () => events,
  (_, { env, once }) =>
    once(env.db, (tx, unseen) => record(tx, unseen.map(({ data }) => data))),
);
