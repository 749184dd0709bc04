/** A node that moves rows for another one, while the database fails over. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { StorageError } from "@devts/node/storage";
import { systemClock } from "@devts/routing/clock";
import { eventually, Log } from "../../../node/tests/_support.ts";
import { DatabaseAddress } from "../../postgres/_proxy.ts";
import { Postgres, POSTGRES_BIN, sql } from "../../postgres/_server.ts";
import { PostgresBackend } from "../../postgres/backend.ts";
import { OwnPool } from "../../postgres/pool.ts";
import { parseUrl } from "../../postgres/url.ts";
import { Mover } from "./mover.ts";

Deno.test({
  name: "a row stays if a failover may have lost the commit of its receipt",
  ignore: !POSTGRES_BIN,
  async fn() {
    await using stack = new AsyncDisposableStack();
    const primary = stack.use(await Postgres.start());
    const address = stack.use(await DatabaseAddress.of(primary));
    const scope = {
      clock: systemClock(),
      cluster: "shop",
      id: "web",
      name: "mails",
      logger: new Log(),
      random: Math.random,
      wallClock: Date.now,
      signal: new AbortController().signal,
    };
    const pool = new OwnPool(parseUrl(address.url), 1);
    const backend = new PostgresBackend(pool, "devts", scope);
    await backend.open();
    await sql(primary.url, `select devts.add_job('shop', 'mails', '1', 'a')`);
    const { last } = await backend.outbox.look("mails", []);
    assert(last !== null);
    const replica = stack.use(await primary.copy("standby"));
    stack.defer(() => backend.close(""));

    const received: string[] = [];
    const mover = new Mover<string>(scope, backend.outbox, {
      read: ({ id }) => id,
      countFitting: ({ length }) => length,
      receive(_, batch) {
        received.push(...batch.map(([, id]) => id));
        // The owner has committed on the primary. This node misses no commit of its own.
        if (batch.length > 0 && received.length === 1) {
          address.moveTo(replica);
          backend.reconnect();
        }
        const taken = batch.map(([n]) => n);
        return Promise.resolve({ taken, isFull: false, isStale: false });
      },
    });
    const move = (): Promise<number | null> => mover.move(last, () => true);
    const rows = (): Promise<unknown[]> =>
      sql(replica.url, "select id from devts.outbox");

    await assertRejects(move, StorageError, "restarted or failed over");
    assertEquals(await rows(), [{ id: "a" }]);
    await eventually(() => move().then(() => true, () => false));
    assert(received.length > 1);
    assertEquals(await rows(), []);
  },
});
