/** The relay of one node: an inbox in PostgreSQL, and the transport on it. `README.md` explains the protocol. */
import type { BackendContext, DatabaseRelay } from "@devts/node/internal";
import type { Database } from "../database.ts";
import { Inbox } from "./inbox.ts";
import { PostgresStore } from "./postgres_store.ts";
import { relayAddress, RelayTransport } from "./transport.ts";

/** Options of a {@linkcode PostgresRelay}. */
export interface RelayOptions {
  /** `true` if the node reaches all others through it. Otherwise, its inbox sleeps until somebody dials. */
  readonly isPreferred?: boolean;
  /** Maximum length of a message, in bytes. */
  readonly maxMessage?: number | undefined;
}

/** A way to other nodes through the database. */
export class PostgresRelay implements DatabaseRelay {
  readonly transport: RelayTransport;
  readonly address: string;
  readonly find: DatabaseRelay["find"];
  readonly #store: PostgresStore;
  readonly #inbox: Inbox;

  constructor(
    database: Database,
    context: Pick<BackendContext, "clock" | "cluster" | "id">,
    { isPreferred = false, maxMessage }: RelayOptions = {},
  ) {
    const store = this.#store = new PostgresStore(database, context);
    const inbox = this.#inbox = new Inbox(store, context.clock, !isPreferred);
    this.transport = new RelayTransport({ inbox, store, maxMessage });
    this.address = relayAddress(store.name);
    this.find = isPreferred
      ? async (id) => {
        const name = await store.find(id);
        return name === null ? null : relayAddress(name);
      }
      : undefined;
  }

  get counters(): object {
    const { streams, isNotified } = this.#inbox;
    return { ...streams.counters, relayListening: Number(isNotified) };
  }

  /** The name of the inbox while it is asleep. Heartbeats then renew it, and look for packets. */
  get sleepingInbox(): string | undefined {
    return this.#inbox.isAsleep ? this.#store.name : undefined;
  }

  /** Takes the packets that a heartbeat has found. */
  wake(): void {
    this.#inbox.wake();
  }
}
