/** The conformance tests of transports, between two inboxes in a real database. */
import { createSecret } from "@devts/protocol/secret";
import { systemClock } from "@devts/routing/clock";
import { type Transport, wrapTransport } from "@devts/transport";
import { secretCredentials } from "@devts/transport/certificates";
import { testTransport } from "@devts/transport/testing";
import { Log } from "../../../node/tests/_support.ts";
import {
  PgBouncer,
  PGBOUNCER_BIN,
  Postgres,
  POSTGRES_BIN,
  sql,
} from "../_server.ts";
import { Database } from "../database.ts";
import type { Driver } from "../driver.ts";
import { OwnPool } from "../pool.ts";
import { migrationSql } from "../schema.ts";
import { parseUrl } from "../url.ts";
import { PostgresRelay } from "./mod.ts";

const secrets = [createSecret()];

/** Returns a pool that keeps no connection once its inbox is removed, as each test must close what it opens. */
function driverOf(url: string): Driver {
  const pool = new OwnPool(parseUrl(url), 2);
  return {
    title: pool.title,
    subscribe: pool.subscribe,
    async query(text, values, signal) {
      const rows = await pool.query(text, values, signal);
      if (values[0] === "remove_inbox") pool.reconnect();
      return rows;
    },
    close: () => pool.close(),
  };
}

function endOf(url: string, id: string, isEncrypted: boolean): Transport {
  const context = {
    clock: systemClock(),
    cluster: "test",
    id,
    logger: new Log(),
    random: Math.random,
    wallClock: Date.now,
    signal: new AbortController().signal,
  };
  const database = new Database(driverOf(url), "devts", context);
  const { transport } = new PostgresRelay(database, context, {
    isPreferred: true,
  });
  return isEncrypted
    ? transport.secure(secretCredentials({
      id,
      cluster: "test",
      secrets: () => Promise.resolve(secrets),
    }))
    : transport;
}

/** Returns a transport that dials from another inbox than it listens on. */
function pairOf(url: string, isEncrypted: boolean): Transport {
  const dialer = endOf(url, "dialer", isEncrypted);
  return wrapTransport(endOf(url, "listener", isEncrypted), {
    connect: (address, options) => dialer.connect(address, options),
  });
}

if (POSTGRES_BIN && PGBOUNCER_BIN) {
  let server: Postgres;
  let pooler: PgBouncer;
  Deno.test.beforeAll(async () => {
    server = await Postgres.start();
    pooler = await PgBouncer.start(server);
    await sql(server.url, migrationSql("devts"));
  });
  Deno.test.afterAll(async () => {
    await pooler[Symbol.asyncDispose]();
    await server[Symbol.asyncDispose]();
  });
  const address = "pg-relay://self/0";
  testTransport("the relay with TLS and LISTEN", {
    transport: () => pairOf(server.url, true),
    address,
  });
  testTransport("the relay without TLS, behind PgBouncer,", {
    transport: () => pairOf(pooler.url, false),
    address,
  });
} else {
  Deno.test.ignore(
    "the relay conforms to the interface of transports",
    () => {},
  );
}
