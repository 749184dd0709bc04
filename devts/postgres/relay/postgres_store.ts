/** An inbox of the relay in PostgreSQL, as statements. */
import type { BackendContext } from "@devts/node/internal";
import { call, type Database } from "../database.ts";
import {
  anything,
  array,
  base64,
  boolean,
  bytes,
  integer,
  nullable,
  string,
  tuple,
} from "../results.ts";
import type { Delivery, Exchange, RelayStore, StoredPacket } from "./store.ts";

const DELIVERY = tuple(
  array(tuple(string, integer, bytes)),
  boolean,
  array(string),
  boolean,
  array(string),
);

/** Commands upgrade no schema, and version 4 reports no exits. */
function deliveryIn(value: unknown): ReturnType<typeof DELIVERY> {
  return DELIVERY(
    Array.isArray(value) && value.length === 4 ? [...value, []] : value,
  );
}

/** The inbox of one node. */
export class PostgresStore implements RelayStore {
  readonly name: string = crypto.getRandomValues(new Uint8Array(8)).toHex();
  readonly listen: RelayStore["listen"];
  readonly #database: Database;
  readonly #node: Pick<BackendContext, "cluster" | "id">;
  #release = (): Promise<void> => Promise.resolve();

  constructor(
    database: Database,
    node: Pick<BackendContext, "cluster" | "id">,
  ) {
    this.#database = database;
    this.#node = node;
    const { subscribe } = database;
    this.listen = subscribe &&
      ((listener, signal) =>
        subscribe(`devts ${this.name}`, {
          notified: (text) =>
            text === "probe"
              ? listener.probed()
              : listener.arrived(packetIn(text)),
          ended: () => listener.ended(),
        }, signal));
  }

  get failure(): string | null {
    const { outage, title } = this.#database;
    return outage && `${title} fails: ${outage.reason}`;
  }

  open(): void {
    this.#release = this.#database.hold();
  }

  async exchange(
    { n, send, taken, renewal }: Exchange,
  ): Promise<Delivery | null> {
    const { cluster, id } = this.#node;
    const args = {
      inbox: this.name,
      n,
      send: send.map(({ peer, bytes }) => [peer, base64(bytes)]),
      taken,
      ...renewal && { cluster, id, ...renewal, exits: true },
    };
    const answer = await this.#database.probe(this, {
      ...call("relay", args, deliveryIn),
      isUnstamped: true,
    });
    if (answer === null) return null;
    const [rows, hasMore, gone, wasOverdue, exited] = answer;
    const packets = rows.map(([peer, n, bytes]) => ({ peer, n, bytes }));
    return { packets, hasMore, gone, exited, wasOverdue };
  }

  /** Resolves to the inbox of a node of the cluster, or to `null` if it has none. */
  async find(id: string): Promise<string | null> {
    const args = { cluster: this.#node.cluster, id };
    const [name] = await this.#database.once({
      ...call("find_inbox", args, tuple(nullable(string))),
      isUnstamped: true,
    });
    return name;
  }

  sweep(): Promise<void> {
    return this.#attempt("sweep_relay");
  }

  remove(): Promise<void> {
    return this.#attempt("remove_inbox");
  }

  close(): Promise<void> {
    return this.#release();
  }

  /** Makes an operation whose work a later sweep would do as well. */
  async #attempt(op: string): Promise<void> {
    await this.#database.once({
      ...call(op, { inbox: this.name }, anything),
      isUnstamped: true,
    }).catch(() => {});
  }
}

/** Returns the packet in a notification, if it has one. */
function packetIn(text: string): StoredPacket | null {
  const [, peer, n, encoded] = /^(\w+) (\d{1,15}) (\S+)$/.exec(text) ?? [];
  return peer ? { peer, n: Number(n), bytes: bytes(encoded) } : null;
}
