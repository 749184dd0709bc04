/**
 * The state on which voters agree: the table and the voters. Executes orders on it.
 */
import {
  type Configuration,
  encodeKeys,
  type Order,
  type OrderAnswer,
  type Seat,
} from "../wire/voter_messages.ts";
import type { ChangeResult } from "../registers.ts";
import type { SessionAges } from "./session_ages.ts";
import type { Table } from "../table.ts";

/** The table and its voters. Voters accept both together. */
export interface State {
  /** The voters of the next ballot. They differ from those of this one if a seat has changed. */
  readonly configuration: Configuration;
  readonly table: Table;
}

/** An order, and whether voters may have accepted its change. */
export interface SentOrder {
  readonly order: Order;
  readonly isSent: boolean;
}

/** Executes orders on a state, in their order. Their answers count once voters agree. */
export function execute(
  state: State & { readonly ages: SessionAges },
  batch: readonly SentOrder[],
  now: number,
): {
  readonly state: State;
  readonly answers: readonly OrderAnswer[];
  readonly hasChanged: boolean;
} {
  const { table, ages } = state;
  let { configuration } = state;
  let hasChanged = false;
  const answers = batch.map(({ order, isSent }): OrderAnswer => {
    switch (order.kind) {
      case "read": {
        const register = table.get(order.key);
        const age = ages.of(order.key, register.version, now);
        return doneWith({ ...register, isMade: false, ...age > 0 && { age } });
      }
      case "keys": {
        const value = encodeKeys(table.keys(order.key));
        return doneWith({ ...table.get(""), value, isMade: false });
      }
      case "copy":
        hasChanged = true;
        return doneWith({ ...table.get(""), isMade: false });
      case "replace": {
        const replaced = withSeat(configuration, order.seat);
        if (replaced !== configuration) hasChanged = true;
        configuration = replaced;
        return doneWith({ ...table.get(""), isMade: true });
      }
      case "change": {
        const isRetry = isSent || order.change.isRetry;
        const result = table.change({ ...order.change, isRetry });
        if (typeof result === "string") return { kind: result };
        if (result.isMade) hasChanged = true;
        return doneWith(result);
      }
    }
  });
  return { state: { configuration, table }, answers, hasChanged };
}

function doneWith(result: ChangeResult): OrderAnswer {
  return { kind: "done", result };
}

/**
 * Gives the place of a node to the contents of its new disk. The old contents never vote again,
 * so each majority from before this change has a node in common with each later one.
 */
function withSeat(configuration: Configuration, seat: Seat): Configuration {
  const { n, seats } = configuration;
  const old = seats.find(({ id }) => id === seat.id);
  if (old === undefined || old.uid === seat.uid) return configuration;
  return {
    ...configuration,
    n: n + 1,
    seats: seats.map((one) => one === old ? seat : one),
  };
}
