/** Packed jobs on PostgreSQL, across a rollback. 0.6.0 knows no packs, and starts only after all other nodes have stopped. */
import { assert, assertEquals } from "@std/assert";
import { createNode } from "@devts/devts";
import { postgres } from "@devts/devts/storage/postgres";
import { jobsWith, SIZES } from "../../devts/jobs/tests/_internals.ts";
import { Postgres, POSTGRES_BIN, sql } from "../../devts/postgres/_server.ts";
import { eventually } from "../../node/tests/_support.ts";
import { BacklogServer } from "../harness/backlog_server.ts";
import { PREVIOUS, sharedCheckoutOf } from "../harness/released.ts";

/** 0.6.0 keeps a queue with that many jobs long. Their packs take more than one step to dissolve. */
const LONG = 6_000;
const SIZE_ERRORS = `select from devts.keys where size <>
  (select sum(length(slot) + length(value)) from devts.rows where id = keys.id and starts_with(slot, 'd'))`;

const CASES = [
  [PREVIOUS, 500],
  // With its own limits, that server keeps it long until a part has run.
  [PREVIOUS, 2 * LONG],
  ["0.6.0", 500],
  ["0.6.0", LONG],
] as const;

for (const [version, length] of CASES) {
  const root = await sharedCheckoutOf(version);
  Deno.test({
    name:
      `${length} packed jobs keep their order and their results, although a server of ${version} takes their queue`,
    ignore: root === null || !POSTGRES_BIN,
    async fn() {
      assert(root !== null);
      await using stack = new AsyncDisposableStack();
      const { url } = stack.use(await Postgres.start());
      const rows = async (prefix: string): Promise<number> =>
        (await sql(
          url,
          `select from devts.rows where starts_with(slot, 'd${prefix}')`,
        )).length;
      const sizes = {
        ...SIZES,
        longOpen: 1_000,
        burst: 0,
        pack: { least: 16, most: 40 },
      };
      const start = async (callOnly: boolean) => {
        const storage = postgres(url, { callOnly });
        const node = stack.use(
          createNode({ cluster: "shop", logLevel: "none", storage }),
        );
        const queue = node.use(
          "mails",
          jobsWith<number, number>({ concurrency: 40 }, sizes),
        );
        await node.start({ listen: "tcp://127.0.0.1:0" });
        return { node, queue };
      };
      const server = await start(false);
      const client = await start(true);
      let { queue } = client;
      const all = Array.from({ length }, (_, n) => n);
      const inputs = all.map((data) => ({ data }));
      const ids = await queue.addMany(inputs.slice(0, -40));
      if (length >= LONG) await eventually(async () => await rows("cold") > 0);

      // The first jobs are done, and the next ones run during the rollback.
      const gate = Promise.withResolvers<void>();
      stack.defer(gate.resolve);
      let started: number[] = [];
      const handle = (n: number): number | Promise<number> => {
        started.push(n);
        return n < 80 ? -n - 1 : gate.promise.then(() => -n - 1);
      };
      queue.work(handle, { concurrency: 40 });
      await eventually(async () => (await queue.counts()).done === 80);
      assert(await rows("packed/") > length / 80);

      let late: string[];
      if (version === PREVIOUS) {
        await stack.use(new BacklogServer(url, root)).ask("state");
        late = await queue.addMany(inputs.slice(-40));
        assertEquals(await rows(`job/${late[0]}`), 0);
        await server.node.close();
        await queue.counts();
        assert(await rows("packed/") > length / 80);
      } else {
        late = await queue.addMany(inputs.slice(-40));
        await client.node.close();
        await server.node.close();
        const old = stack.use(new BacklogServer(url, root));
        await old.ask("state");
        assertEquals([await rows("packed/"), await rows("job/")], [0, length]);
        assertEquals(await sql(url, SIZE_ERRORS), []);
        await old.stop();
        // The stop has aborted the others, so they run again.
        started = started.filter((n) => n < 80);
        ({ queue } = await start(false));
        queue.work(handle, { concurrency: 40 });
      }
      assertEquals((await queue.counts()).done, 80);
      assertEquals(await rows("cold") > 0, length >= LONG);
      const allIds = [...ids, ...late];
      const listed = (filter: "ready" | "done") =>
        Array.fromAsync(queue.list(filter, { limit: length }));
      const ready = (await listed("ready")).map(({ id }) => id);
      const isReady = new Set(ready);
      assertEquals(ready, allIds.filter((id) => isReady.has(id)));
      gate.resolve();
      await eventually(async () => (await queue.counts()).done === length);
      assertEquals(started.sort((a, b) => a - b), all);
      const results = new Map(
        (await listed("done")).map(({ id, result }) => [id, result]),
      );
      assertEquals(allIds.map((id) => results.get(id)), all.map((n) => -n - 1));
      // Packed jobs share their index rows.
      if (version === "0.6.0") {
        assertEquals(await rows("x/"), length === LONG ? length : 0);
      }
      assertEquals(await sql(url, SIZE_ERRORS), []);
    },
  });
}
