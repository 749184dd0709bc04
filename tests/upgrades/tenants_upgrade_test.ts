/** The new options of a queue while the previous release owns it, after the upgrade, and after a rollback. */
import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { Postgres, POSTGRES_BIN, sql } from "../../devts/postgres/_server.ts";
import { run } from "../../devts/cli/_run.ts";
import { eventually } from "../../node/tests/_support.ts";
import { ROOT } from "../../tools/members.ts";
import { FeatureProcess } from "../harness/_feature_process.ts";
import type { Json } from "../harness/json.ts";
import { PREVIOUS, sharedCheckoutOf } from "../harness/released.ts";

const PROGRAM = new URL("../harness/tenants_program.ts", import.meta.url);
const ROOTS = { old: await sharedCheckoutOf(PREVIOUS), new: ROOT };
const OPTIONS = [
  "perGroup",
  "ratePerGroup",
  "backoffJitter",
  "awaitCancelled",
  "schema",
  "onFailed",
  "schedules",
];

Deno.test({
  name:
    "beside an old owner, no job is lost, and no new option is ignored in silence",
  ignore: ROOTS.old === null || !POSTGRES_BIN,
  async fn() {
    await using stack = new AsyncDisposableStack();
    const { url } = stack.use(await Postgres.start());
    const start = async (
      version: "old" | "new",
      role = "owner",
    ): Promise<FeatureProcess> => {
      const one = stack.use(
        new FeatureProcess(ROOTS[version] ?? ROOT, PROGRAM, url, version, role),
      );
      await one.ask("mails.counts");
      return one;
    };
    let owner = await start("old");
    const deploy = async (version: "old" | "new"): Promise<void> => {
      const next = await start(version);
      owner.signal("SIGTERM");
      assertEquals(await owner.exited, 0, owner.log);
      owner = next;
    };
    const worker = await start("new", "worker");
    const add = (id: string, group: string, delay = 0): Promise<Json> =>
      worker.ask("mails.add", id, { id, group, delay });
    const result = (id: Json): Promise<Json> => worker.ask("mails.result", id);

    assertEquals(await result(await add("first", "a")), "a first!");
    for (const group of "ab") await add(`later ${group}`, group, 1e7);
    assertEquals(
      await worker.each("id", "mails.list", "waiting", { group: "b" }),
      ["later b"],
    );
    await assertRejects(
      () => worker.ask("mails.removeAll", "waiting", { group: "b" }),
      Error,
      "0.8.0",
    );
    await assertRejects(
      () => worker.ask("mails.retryAll", { includeOrphans: false }),
      Error,
      "0.8.0",
    );
    await worker.ask("mails.schedule", "own", "@yearly", {
      data: "",
      group: "a",
    });
    await eventually(() => worker.log.includes("schedule have no `group`"));
    for (const name of OPTIONS) {
      assertMatch(
        worker.log,
        RegExp(`${name} is [^;]+ here, and not set there`),
      );
    }
    await eventually(() => worker.log.includes("`schema` neither checks"));

    await deploy("new");
    assertEquals(
      await worker.ask("mails.removeAll", "waiting", { group: "b" }),
      1,
    );
    await sql(
      url,
      `select devts.add_group_job('shop', 'mails', 'c', '7', 'bad'), devts.add_group_job('shop', 'mails', 'c', '"sql"', 'sql')`,
    );
    assertEquals(await result("sql"), "c sql!");
    await add("broken", "c");
    await add("held", "c");
    await eventually(async () =>
      (await worker.each("result", "cleanup.list", "done")).join() === "broken"
    );
    await sql(url, (await run("schema", "--group-view")).out);
    assertEquals(
      await sql(
        url,
        `select id, state from devts.group_jobs where "group" = 'c' order by id`,
      ),
      [
        { id: "bad", state: "refused" },
        { id: "broken", state: "failed" },
        { id: "held", state: "waiting" },
        { id: "sql", state: "done" },
      ],
    );

    await deploy("old");
    assertEquals(await worker.ask("mails.promoteAll"), 1);
    assertEquals([await result("held"), await result("later a")], [
      "c held!",
      "a later a!",
    ]);
    assertEquals(await worker.each("name", "mails.schedules"), [
      "own",
      "yearly",
    ]);
  },
});
