/** The outbox of a database in memory, which has no transactions. */
import type { Outbox } from "./outbox.ts";

export const EMPTY_OUTBOX: Outbox = {
  add: () => Promise.reject(new TypeError("It has no transactions")),
  insert: () => Promise.reject(new TypeError("It has no transactions")),
  look: () => Promise.resolve({ last: null, open: [] }),
  take: () => Promise.resolve([]),
  read: () => Promise.resolve([]),
  find: () => Promise.resolve([]),
  count: () => Promise.resolve({ waiting: 0, next: null }),
  backlogs: () => Promise.resolve([]),
};
