/**
 * The pool that `postgres(url)` opens with `pg`. It is not the application's: transactions that hold all
 * connections and await an object would wait until the call times out.
 */
// @ts-types="@types/pg"
import type { Client } from "pg";
import { Dialer } from "./dial.ts";
import type { Driver, Subscribe } from "./driver.ts";
import { ENDS, isProxiedClient } from "./proxies.ts";
import { integer } from "./results.ts";
import type { Session } from "./session.ts";
import type { Target } from "./url.ts";

/** Time after which an unused connection closes, in ms. A new one costs the database as much as ten writes. */
const IDLE_TIMEOUT = 240_000;
/** Time in which an open connection must begin to listen, in ms. */
const LISTEN_TIMEOUT = 5_000;

/** A few connections to one database. */
export class OwnPool implements Driver {
  readonly title: string;
  readonly #dialer: Dialer;
  readonly #size: number;
  /** Unused connections with their timers. The one that was used last is at the end. */
  readonly #idle = new Map<Client, ReturnType<typeof setTimeout>>();
  /** Statements that wait for a connection. Each ends at its time limit. */
  readonly #waiting = new Set<() => void>();
  readonly #urgent = new Set<() => void>();
  /** The connection that is kept for urgent statements. Opening one takes several round trips. */
  #kept: Client | undefined;
  #busy = 0;
  /** Rises when all connections are replaced. */
  #generation = 0;
  #isClosed = false;

  constructor(target: Target, size: number) {
    this.#dialer = new Dialer(target);
    this.title = this.#dialer.title;
    this.#size = size;
  }

  query(
    text: string,
    values: string[],
    signal: AbortSignal,
    isUrgent = false,
  ): Promise<readonly unknown[]> {
    return this.#withClient(
      signal,
      isUrgent,
      (client) => this.#run(client, text, values, signal),
    );
  }

  async #withClient<T>(
    signal: AbortSignal,
    isUrgent: boolean,
    use: (client: Client) => Promise<T>,
  ): Promise<T> {
    await this.#reserve(isUrgent ? this.#urgent : this.#waiting, signal);
    try {
      const client = this.#takeIdle(isUrgent) ?? await this.#open(signal);
      if (isUrgent) this.#kept = client;
      return await use(client);
    } finally {
      const [next] = this.#urgent.size > 0 ? this.#urgent : this.#waiting;
      if (next) next();
      else this.#busy--;
    }
  }

  readonly subscribe: Subscribe = async (channel, subscriber, signal) => {
    const client = await this.#dial(signal);
    client.on(
      "notification",
      ({ payload = "" }) => subscriber.notified(payload),
    );
    client.on("end", () => subscriber.ended());
    const end = (): Promise<void> => this.#end(client);
    const timer = setTimeout(end, LISTEN_TIMEOUT);
    signal.addEventListener("abort", end);
    try {
      signal.throwIfAborted();
      const { rows: [row] } = await client.query<{ pid: unknown }>(
        "select pg_backend_pid() as pid",
      );
      await client.query(`listen ${client.escapeIdentifier(channel)}`);
      return integer(row?.pid);
    } catch (error) {
      await end();
      throw error;
    } finally {
      clearTimeout(timer);
    }
  };

  async reserve(signal: AbortSignal): Promise<Session> {
    const client = await this.#dial(signal);
    return {
      query: async (text, values) => (await client.query(text, values)).rows,
      end: () => this.#end(client),
    };
  }

  async isProxied(signal: AbortSignal): Promise<boolean> {
    return await this.#withClient(signal, false, async (client) => {
      const [row] = await this.#run(client, ENDS, [], signal);
      return isProxiedClient(client, row);
    });
  }

  reconnect(): void {
    this.#generation++;
    for (const client of [...this.#idle.keys()]) this.#end(client);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([...this.#idle.keys()].map((one) => this.#end(one)));
  }

  /** Resolves once the statement may use a connection. */
  #reserve(waiting: Set<() => void>, signal: AbortSignal): Promise<void> {
    signal.throwIfAborted();
    if (this.#busy < this.#size) {
      this.#busy++;
      return Promise.resolve();
    }
    return new Promise((resolve, reject) => {
      const wake = (): void => {
        waiting.delete(wake);
        resolve();
      };
      waiting.add(wake);
      signal.addEventListener("abort", () => {
        if (waiting.delete(wake)) reject(signal.reason);
      });
    });
  }

  /** Opens a connection for a statement. If that fails, as at a connection limit, it takes the kept one. */
  async #open(signal: AbortSignal): Promise<Client> {
    try {
      return await this.#dial(signal);
    } catch (error) {
      const client = signal.aborted ? undefined : this.#takeIdle(true);
      if (!client) throw error;
      // Until the next urgent statement, others need not try to open one.
      this.#kept = undefined;
      return client;
    }
  }

  async #dial(signal: AbortSignal): Promise<Client> {
    if (this.#isClosed) throw new Error("the node is closed");
    const client = await this.#dialer.dial(signal);
    return client.on("error", () => this.#end(client));
  }

  async #run(
    client: Client,
    text: string,
    values: string[],
    signal: AbortSignal,
  ): Promise<readonly unknown[]> {
    // After a failover, a connection may hang, or lead to a server that is now a replica.
    const abandon = (): Promise<void> => this.#end(client);
    const generation = this.#generation;
    signal.addEventListener("abort", abandon);
    try {
      signal.throwIfAborted();
      const { rows } = await client.query(text, values);
      const isOld = this.#isClosed || generation !== this.#generation;
      if (isOld || signal.aborted) abandon();
      else this.#idle.set(client, setTimeout(abandon, IDLE_TIMEOUT));
      return rows;
    } catch (error) {
      abandon();
      throw error;
    } finally {
      signal.removeEventListener("abort", abandon);
    }
  }

  /** A statement that is not urgent gets the kept connection only if the pool has no room for another. */
  #takeIdle(isUrgent: boolean): Client | undefined {
    const idle = [...this.#idle.keys()];
    const kept = idle.find((one) => one === this.#kept);
    const other = idle.findLast((one) => one !== kept);
    const spare = this.#busy === this.#size ? kept : undefined;
    const client = isUrgent ? kept ?? other : other ?? spare;
    if (client) this.#forget(client);
    return client;
  }

  #forget(client: Client): void {
    clearTimeout(this.#idle.get(client));
    this.#idle.delete(client);
  }

  async #end(client: Client): Promise<void> {
    this.#forget(client);
    // A peer that is silent would never close its side.
    const ended = client.end().catch(() => {});
    client.connection.stream.destroy();
    await ended;
  }
}
