import { createNode, type Node } from "@devts/devts";
import { define as base, mount } from "@devts/devts/define";
import { postgres } from "@devts/devts/storage/postgres";
import { assertEquals, assertMatch, assertRejects } from "@std/assert";
// @ts-types="@types/pg"
import pg from "pg";
import { run } from "../../devts/cli/_run.ts";
import { Postgres, POSTGRES_BIN } from "../../devts/postgres/_server.ts";

const define = base.withEnv<{ tier: string; pool: pg.Pool }>();
const INSERT = "insert into effects values ($1, $2)";

const sales = define.topic<string>("sales");
const totals = define.consumer(
  "totals",
  () => sales,
  (_, { env, once }) =>
    once(
      env.pool,
      async (db) => void await db.query(INSERT, ["message", env.tier]),
    ),
);
const charges = define.jobs("charges", async (_, { env, once, isRepeated }) => {
  await once(
    env.pool,
    async (db) => void await db.query(INSERT, ["job", env.tier]),
  );
  if (!isRepeated) throw new Error("after the commit");
}, { attempts: 1 });
const checkout = define.workflow("checkout", async (step) => {
  await step.call("charge", charges);
  await step.do(
    "book",
    ({ env, once }) =>
      once(
        env.pool,
        async (db) => void await db.query(INSERT, ["step", env.tier]),
      ),
  );
});
const features = { sales, totals, charges, checkout };

Deno.test(
  "a web tier runs no defined handler, and the retry of an operator repeats no `once`",
  { ignore: !POSTGRES_BIN },
  async () => {
    await using stack = new AsyncDisposableStack();
    const { url } = stack.use(await Postgres.start());
    const pool = stack.adopt(
      new pg.Pool({ connectionString: url }),
      (pool) => pool.end(),
    );
    await pool.query("create table effects (kind text, tier text)");
    const nodeOf = (callOnly: boolean): Node =>
      stack.use(
        createNode({
          cluster: "shop",
          logLevel: "none",
          storage: postgres(url, { callOnly }),
        }),
      );
    const [worker, web] = [nodeOf(false), nodeOf(true)];
    const app = mount(web, features, { env: { tier: "web", pool } });
    mount(worker, features, { env: { tier: "worker", pool } });
    const address = await worker.listen("tcp://127.0.0.1:0");
    await web.listen("tcp://127.0.0.1:0");
    await Promise.all([worker.start(), web.start()]);
    const cli = async (...args: string[]): Promise<string> => {
      const { code, out, errors } = await run(
        ...args,
        "--join",
        address,
        "--cluster",
        "shop",
      );
      assertEquals(code, 0, errors);
      return out;
    };

    await app.checkout.start(undefined, { id: "r" });
    await assertRejects(
      () => app.checkout.result("r"),
      Error,
      "after the commit",
    );
    assertMatch(await cli("jobs", "list"), /charges +1/);
    await cli("workflows", "retry", "checkout", "r");
    await app.checkout.result("r");
    await app.sales.publishMany(
      Array.from({ length: 200 }, (_, n) => ({ data: "tea", key: `${n}` })),
    );
    await app.totals.caughtUp();
    const { rows } = await pool.query(
      "select concat_ws(' ', count(*), kind, tier) as line from effects group by kind, tier order by kind",
    );
    assertEquals(
      rows,
      ["1 job worker", "200 message worker", "1 step worker"].map((line) => ({
        line,
      })),
    );
  },
);
