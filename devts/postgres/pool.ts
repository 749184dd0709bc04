/**
 * The pool that `postgres(url)` opens with `pg`. It is not the application's: transactions that hold all
 * connections and await an object would wait until the call times out.
 */
import { readFile } from "node:fs/promises";
import process from "node:process";
// @ts-types="@types/pg"
import type { Pool, PoolClient, PoolConfig } from "pg";
import type { Driver } from "./driver.ts";
import { ConfigurationError } from "./failures.ts";
import { type SslMode, sslModeOf, type Target, titleOf } from "./url.ts";

/** Time in which a connection must open, and time after which an unused one closes, in ms. */
const CONNECT_TIMEOUT = 5_000;
const IDLE_TIMEOUT = 10_000;

/** A few connections to one database. */
export class OwnPool implements Driver {
  readonly title: string;
  readonly #target: Target;
  readonly #size: number;
  #pool: Promise<Pool> | null = null;
  #mode: SslMode | undefined;
  #isClosed = false;

  constructor(target: Target, size: number) {
    this.title = titleOf(target);
    this.#target = target;
    this.#size = size;
    this.#mode = target.sslMode;
  }

  async query(
    text: string,
    values: string[],
    signal: AbortSignal,
  ): Promise<readonly unknown[]> {
    const client = await this.#connect();
    let isReleased = false;
    // After a failover, a connection may hang, or lead to a server that is now a replica.
    const release = (isBroken: boolean): void => {
      if (!isReleased) client.release(isBroken);
      isReleased = true;
    };
    const abandon = (): void => release(true);
    signal.addEventListener("abort", abandon);
    try {
      signal.throwIfAborted();
      const { rows } = await client.query(text, values);
      release(false);
      return rows;
    } finally {
      signal.removeEventListener("abort", abandon);
      abandon();
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#end();
  }

  async #connect(): Promise<PoolClient> {
    if (this.#isClosed) throw new Error("the node is closed");
    const opened = this.#pool ??= this.#open();
    try {
      return await (await opened).connect();
    } catch (error) {
      const lacksTls = /does not support SSL/.test(String(error));
      const mayFallBack = this.#mode === "prefer" || this.#pool !== opened;
      if (!lacksTls || !mayFallBack) throw error;
      if (this.#pool === opened) {
        this.#mode = "disable";
        this.#end();
      }
      return await this.#connect();
    }
  }

  async #end(): Promise<void> {
    const opened = this.#pool;
    this.#pool = null;
    await opened?.then((pool) => pool.end(), () => {});
  }

  async #open(): Promise<Pool> {
    const { default: pg } = await import("pg").catch((cause) => {
      throw new ConfigurationError(
        "the package `pg` is missing. Install it: npm install pg",
        { cause },
      );
    });
    const { parameters, sslMode: _, ...target } = this.#target;
    const options = parameters.get("options");
    const pool = new pg.Pool({
      ...target,
      ...options !== undefined && { options },
      ssl: await this.#ssl(),
      application_name: parameters.get("application_name") ?? "devts",
      max: this.#size,
      connectionTimeoutMillis: CONNECT_TIMEOUT,
      idleTimeoutMillis: IDLE_TIMEOUT,
      keepAlive: true,
    });
    // Without listeners, a connection that breaks would end the process. The next statement reports it.
    pool.on("error", () => {});
    pool.on("connect", (client) => client.on("error", () => {}));
    return pool;
  }

  /** Returns the options of TLS with the meaning that `sslmode` has in libpq. */
  async #ssl(): Promise<NonNullable<PoolConfig["ssl"]>> {
    const { host = "", parameters } = this.#target;
    this.#mode ??= sslModeOf(process.env.PGSSLMODE ?? "prefer");
    if (this.#mode === "disable" || host.startsWith("/")) return false;
    const root = parameters.get("sslrootcert");
    const [ca, cert, key] = await Promise.all(
      [
        root === "system" ? undefined : root,
        parameters.get("sslcert"),
        parameters.get("sslkey"),
      ]
        .map((path) => path && readPem(path)),
    );
    const checksName = this.#mode === "verify-full" || root === "system";
    return {
      ...ca && { ca },
      ...cert && { cert },
      ...key && { key },
      rejectUnauthorized: checksName || this.#mode === "verify-ca" || !!ca,
      ...!checksName && { checkServerIdentity: () => undefined },
    };
  }
}

async function readPem(path: string): Promise<string> {
  return await readFile(path, "utf8").catch((cause) => {
    throw new ConfigurationError(
      `the file "${path}" of its URL cannot be read`,
      { cause },
    );
  });
}
