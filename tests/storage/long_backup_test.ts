/** Backups of a long queue and of a large key, with real servers and the command line. */
import { assertEquals, assertRejects } from "@std/assert";
import { Postgres, POSTGRES_BIN, sql } from "../../devts/postgres/_server.ts";
import { eventually } from "../../node/tests/_support.ts";
import { BacklogServer } from "../harness/backlog_server.ts";
import { PREVIOUS, sharedCheckoutOf } from "../harness/released.ts";

/** Enough for a long queue. */
const JOBS = 22_000;
const MEGABYTES = 3;
const OLD = await sharedCheckoutOf(PREVIOUS);

/** Fails unless a server has all data, and the jobs of one moment. */
async function assertRestored(server: BacklogServer): Promise<void> {
  const state = await server.ask("state");
  const turns = Array.isArray(state) ? Number(state[0]) : NaN;
  assertEquals(state, [turns, turns, JOBS + turns + 2], server.log);
  assertEquals(await server.ask("sum"), 300);
  assertEquals(await server.ask("work", 100), true);
}

Deno.test({
  name:
    "a long queue and a large key are saved under load, and restored into other storages",
  ignore: !POSTGRES_BIN,
  async fn(test) {
    await using stack = new AsyncDisposableStack();
    const folder = await Deno.makeTempDir();
    stack.defer(() => Deno.remove(folder, { recursive: true }));
    const file = `${folder}/shop.devts`;
    const { url } = stack.use(await Postgres.start());
    const source = stack.use(new BacklogServer(url));
    await source.ask("fill", JOBS);
    await source.ask("archive", MEGABYTES);
    const long = "select from devts.rows where slot = 'dcold'";
    await eventually(async () => (await sql(url, long)).length > 0);
    await source.ask("startChurn");
    await source.devts(["backup", file]);
    await source.ask("stopChurn");

    await test.step("into a file of SQLite", async () => {
      await using target = new BacklogServer(`${folder}/new.db`);
      await target.devts(["restore", file]);
      await assertRestored(target);
    });

    await test.step("over a long queue", async () => {
      await source.ask("fill", 1_000);
      await assertRejects(
        () => source.devts(["restore", file]),
        Error,
        "has data",
      );
      await source.devts(["restore", file, "--overwrite"]);
      await assertRestored(source);
    });

    await test.step("with the jobs in its outbox", async () => {
      const before = await source.ask("state");
      const [first, last, waiting] = Array.isArray(before) ? before : [];
      // A frozen queue takes no rows.
      await source.devts(["backup", file, "--freeze"]);
      await sql(
        url,
        "select devts.add_job('shop', 'mails', '1', id) from unnest('{new,!first}'::text[]) id",
      );
      await source.devts(["backup", file, "--freeze"]);
      await using target = new BacklogServer(`${folder}/outbox.db`);
      await target.devts(["restore", file]);
      assertEquals(await target.ask("state"), [
        first,
        last,
        Number(waiting) + 1,
      ]);
    });
  },
});

Deno.test({
  name:
    `a long queue and a large key are restored from a backup of ${PREVIOUS}`,
  ignore: OLD === null,
  async fn() {
    const old = OLD ?? undefined;
    await using stack = new AsyncDisposableStack();
    const folder = await Deno.makeTempDir();
    stack.defer(() => Deno.remove(folder, { recursive: true }));
    const file = `${folder}/old.devts`;
    const source = stack.use(new BacklogServer(`${folder}/old.db`, old));
    await source.ask("fill", JOBS);
    await source.ask("archive", MEGABYTES);
    await source.ask("startChurn");
    await source.devts(["backup", file], old);
    await source.kill();
    const target = stack.use(new BacklogServer(`${folder}/new.db`));
    await target.devts(["restore", file]);
    await assertRestored(target);
  },
});
