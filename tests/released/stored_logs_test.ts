/**
 * The data of version 0.6.0 still opens: a dump of PostgreSQL, a backup of the same server, and the SQLite file of a
 * single server. All were taken while the servers ran. Each check describes a part of their contents.
 */
import { assertEquals, assertRejects } from "@std/assert";
// @ts-types="@types/pg"
import pg from "pg";
import { restore } from "@devts/devts/backup";
import type { LogReadOptions } from "@devts/devts/objects";
import { postgres } from "@devts/devts/storage/postgres";
import { sqlite } from "@devts/devts/storage/sqlite";
import type { ReadOptions } from "@devts/devts/topics";
import { propertiesOf } from "@devts/node/internal";
import { eventually } from "../../node/tests/_support.ts";
import { POSTGRES_BIN } from "../harness/_postgres.ts";
import {
  checkLongQueue,
  databaseWith,
  range,
  RICH,
  unpack,
} from "../harness/_stored.ts";
import {
  EXACT,
  fieldsOf,
  plain,
  type Server,
  start,
} from "../harness/_stored_logs_app.ts";

const ENTRIES = 3_000;
/** The log "trimmed" begins here. */
const TRIMMED = 2_500;
/** The compacted topic has had this many keys. Each tenth one is deleted. */
const PRICES = 200;
const DECLINED = {
  isError: true,
  name: "CardError",
  message: "declined",
  code: "card",
  status: 402,
  declineCode: "no_money",
  cause: ["RangeError", "over the limit"],
};

/** The cursors, positions and identities that 0.6.0 gave out for the SQLite file. */
const ALONE = {
  whole: "2990-5ca74jtbx",
  early: "11-zd60xfzb",
  late: "2990-zd60xfzb",
  cleared: "1-16k7ubpw7t",
  view: "2920-2l8xrt4erp",
  inBase: "398-13y4o5rzrn",
  compacted: 1420,
  job: "c4e8c92c-f20c-8388-8c9b-47ba91e7e69e",
  message: "c1e88728-fb8c-8500-8473-893d0cf4da63",
};
type Copy = typeof ALONE;
/** Those for the dump, and for the backup. */
const DUMP: Copy = {
  whole: "2990-2t43k473z",
  early: "11-18k1ymtzro",
  late: "2990-18k1ymtzro",
  cleared: "1-gmos1yws3",
  view: "3420-1z5sbprsk7",
  inBase: "398-1vj9epaqwr",
  compacted: 1920,
  job: "f1294362-ed66-8953-8b70-d8c1e086414b",
  message: "16f32a41-0332-8882-8d47-11fd677409e0",
};

/** Ids do not age between a crash or a backup and the next start, so these still count. */
async function checkIds({ accounts, sales }: Server): Promise<void> {
  const keyed = accounts.get("keyed", { idempotencyKey: "request 1" });
  assertEquals(await keyed.deposit(1), 1);
  assertEquals(await accounts.get("keyed").deposits(), [1, 2]);
  const emptied = accounts.get("emptied", { idempotencyKey: "request 3" });
  assertEquals(await emptied.withdrawAll(), [4]);
  assertEquals(await sales.publish("again", { id: "first" }), 0);
}

/** One log is whole, one was trimmed, and one was cleared. */
async function checkLogs({ accounts }: Server, copy: Copy): Promise<void> {
  const entries = (key: string, options?: LogReadOptions): Promise<unknown> =>
    Array.fromAsync(
      accounts.read(key, { follow: false, ...options }),
      ({ position, data }) => [position, data],
    )
      .catch((error) => propertiesOf(error).reason);
  const note = "a line of the statement ".repeat(3);
  const all = range(0, ENTRIES).map((n): unknown => [n, { n, note }]).with(5, [
    5,
    RICH,
  ]).with(6, [6, EXACT]);
  assertEquals(await entries("whole"), all);
  assertEquals(await entries("whole", { after: copy.whole }), all.slice(-10));
  assertEquals(await entries("trimmed"), all.slice(TRIMMED));
  assertEquals(await entries("trimmed", { after: copy.early }), "trimmed");
  assertEquals(await entries("trimmed", { after: copy.late }), all.slice(-10));
  assertEquals(await entries("cleared"), [[0, "after"], [1, "again"]]);
  assertEquals(await entries("cleared", { after: copy.cleared }), "diverged");
  for (const key of ["whole", "trimmed"]) {
    assertEquals(await accounts.get(key).book("new"), ENTRIES);
  }
  assertEquals(await accounts.get("whole").kept(), EXACT);
}

/** A topic has a compacted part, and later changes. On PostgreSQL, one more deletion waits in the outbox. */
async function checkCompacted({ prices }: Server, copy: Copy): Promise<void> {
  type Price = readonly [key: string, price: number | undefined];
  const base = range(0, PRICES).filter((n) => n % 10 !== 0).map((
    n,
  ): Price => [`item ${n}`, 1_000 + n]);
  const changes: Price[] = [
    ["item 1", undefined],
    ["item 2", 2],
    ["item 10", 10],
  ];
  if (copy === DUMP) changes.push(["item 3", undefined]);
  const messages = (options: ReadOptions): Promise<Price[]> =>
    Array.fromAsync(
      prices.read({ follow: false, ...options }),
      ({ key, data }): Price => [key, data],
    );
  const items = async (options: ReadOptions): Promise<Price[]> =>
    (await messages(options)).filter(([key]) => key !== "filler");
  assertEquals(await items({ from: "start" }), [...base, ...changes]);
  assertEquals((await prices.stats()).compacted, copy.compacted);
  assertEquals(await items({ after: copy.inBase }), [
    ...base.slice(-2),
    ...changes,
  ]);
  assertEquals(await messages({ after: copy.view }), [
    ["filler", undefined],
    ...changes,
  ]);
  using view = await prices.view();
  const latest = [...new Map([...base, ...changes])];
  assertEquals(
    new Map(view),
    new Map(latest.filter(([, price]) => price !== undefined)),
  );
}

/** Durable calls of an object, a job, a message and a step are stuck. Others, and the start of a run, are on their way. */
async function checkCalls({ accounts, parcels }: Server): Promise<void> {
  const closed = accounts.get("closed");
  await eventually(async () => (await closed.deposits()).length >= 6);
  for (const key of ["ada", "eve"]) await accounts.delivered(key);
  const deposits = await closed.deposits();
  assertEquals(deposits.filter((cents) => cents < 10), [1, 2, 3]);
  assertEquals(deposits.sort((a, b) => a - b), [1, 2, 3, 10, 20, 30]);
  assertEquals(await accounts.get("late").deposits(), [7]);
  assertEquals(await parcels.result("late"), "late: by the outbox");
}

/** A job, a message and a step were running. On PostgreSQL, they had committed their `once`. */
async function checkUnfinished(
  { accounts, fees, sales, bills, fee, pool }: Server,
  copy: Copy,
): Promise<void> {
  const row = (what: string): unknown => pool && { what, ...EXACT };
  await using _worker = fees.work(async (
    data,
    { identity, isRepeated, once },
  ) => [data, identity, isRepeated, await fee("job", once)]);
  assertEquals(await fees.result("fee"), [EXACT, copy.job, true, row("job")]);
  const consumed: unknown[] = [];
  await using _consumer = sales.consume("fees", async (data, context) => {
    consumed.push(data, context.identity, await fee("message", context.once));
  });
  await sales.consumer("fees").caughtUp();
  assertEquals(consumed, [EXACT, copy.message, row("message")]);
  assertEquals(await bills.result("bill"), [1, row("step")]);
  assertEquals(await accounts.get("billed").deposits(), [9]);
  if (!pool) return;
  const { rows } = await pool.query("select what from fees order by what");
  assertEquals(rows, [{ what: "job" }, { what: "message" }, { what: "step" }]);
}

/** Three parents have called a method, a job and a run. One of these runs has failed. */
async function checkChildren(
  { accounts, orders, parcels, labels }: Server,
): Promise<void> {
  const ids = ["waiting", "cancelled", "failed"];
  const assertStates = async (...expected: unknown[]): Promise<void> => {
    for (const runs of [orders, parcels]) {
      const states = ids.map(async (id) => (await runs.get(id))?.state);
      assertEquals(await Promise.all(states), expected);
    }
  };
  await assertStates("running", "running", "failed");
  assertEquals((await parcels.get("waiting"))?.parent, {
    workflow: "orders",
    id: "waiting",
    step: "ship",
  });
  assertEquals(
    (await orders.get("waiting"))?.steps.map(({ state, child }) =>
      `${state} ${child?.kind} ${child?.name}`
    ),
    ["done method accounts", "waiting job labels", "waiting run parcels"],
  );
  const { cause } = await assertRejects(() => orders.result("failed"), Error);
  assertEquals(fieldsOf(cause), DECLINED);

  await orders.cancel("cancelled");
  await assertRejects(() => orders.result("cancelled"));
  await orders.retry("failed");
  const labelled: string[] = [];
  await using _worker = labels.work((name) => {
    labelled.push(name);
    return `label ${name}`;
  });
  for (const id of ["waiting", "failed"]) {
    await parcels.send(id, "delivered", "at the door");
    assertEquals(await orders.result(id), {
      paid: 1,
      label: `label ${id}`,
      parcel: `${id}: at the door`,
    });
  }
  await assertStates("done", "cancelled", "done");
  assertEquals(labelled.sort(), ["failed", "waiting"]);
  for (const id of ids) {
    assertEquals(await accounts.get(`order ${id}`).deposits(), [5]);
  }
  assertEquals(await accounts.get("refunds").deposits(), [1]);
}

/** One run began before a patch, and one after it. Two have a wait that has lost a race, of which one has got a message. */
async function checkHistories({ signups, reviews }: Server): Promise<void> {
  for (const id of ["old", "new"]) {
    await signups.send(id, "go");
    assertEquals(await signups.result(id), id === "new");
  }
  for (const [id, answer] of [["open", "late"], ["taken", "early"]] as const) {
    assertEquals((await reviews.get(id))?.progress, {
      percent: 50,
      at: RICH.at,
    });
    await reviews.send(id, "ok", "late");
    await reviews.send(id, "no");
    assertEquals(await reviews.result(id), ["no answer", "no", answer]);
  }
}

/** A step and a job have a result that was converted, and others have an error with fields. */
async function checkValues({ values, tasks }: Server): Promise<void> {
  const result = {
    url: "https://shop.example/a",
    money: { cents: 250, euros: 2.5 },
    client: "throws",
    rows: [1, 2],
    count: 2,
    error: DECLINED,
    ...EXACT,
  };
  await values.send("values", "go");
  assertEquals(await values.result("values"), { result, error: DECLINED });
  assertEquals(plain(await tasks.result("unusual")), result);
  const { cause } = await assertRejects(() => tasks.result("declined"), Error);
  assertEquals(fieldsOf(cause), DECLINED);
}

async function check(server: Server, copy: Copy): Promise<void> {
  await checkIds(server);
  await checkLogs(server, copy);
  await checkCompacted(server, copy);
  await checkCalls(server);
  await checkUnfinished(server, copy);
  await checkChildren(server);
  await checkHistories(server);
  await checkValues(server);
  await checkLongQueue(server);
  // A call that arrives twice has had time for that by now.
  await checkCalls(server);
  assertEquals(server.executed, ["failed/fragile"]);
}

/** Starts a server in a schema of a database that has the dump. */
async function startOnDump(
  stack: AsyncDisposableStack,
  schema: string,
): Promise<Server> {
  const url = await databaseWith("logs_1", stack);
  const pool = new pg.Pool({ connectionString: url });
  stack.defer(() => pool.end());
  return stack.use(await start(postgres(url, { schema }), pool));
}

Deno.test("the SQLite file of a single server of 0.6.0 has all its data", async () => {
  await using stack = new AsyncDisposableStack();
  const folder = await unpack("logs_1", stack);
  await check(stack.use(await start(sqlite(`${folder}/alone.db`))), ALONE);
});

Deno.test({
  name: "a dump of schema version 5 has all its data, and the receipts of once",
  ignore: !POSTGRES_BIN,
  async fn() {
    await using stack = new AsyncDisposableStack();
    await check(await startOnDump(stack, "devts"), DUMP);
  },
});

Deno.test({
  name:
    "a backup of 0.6.0 restores all its data into PostgreSQL, but only beside its receipts",
  ignore: !POSTGRES_BIN,
  async fn() {
    await using stack = new AsyncDisposableStack();
    const file = `${await unpack("logs_1", stack)}/backup.devts`;
    const server = await startOnDump(stack, "restored");
    await assertRejects(
      () => restore(server.node, file),
      Error,
      "--ignore-tables",
    );
    for (const table of ["effects", "effect_rounds", "effect_tallies"]) {
      await server.pool?.query(
        `insert into restored.${table} select * from devts.${table}`,
      );
    }
    await restore(server.node, file);
    await check(server, DUMP);
  },
});

Deno.test("a backup of 0.6.0 restores all its data into SQLite", async () => {
  await using stack = new AsyncDisposableStack();
  const folder = await unpack("logs_1", stack);
  const server = stack.use(await start(sqlite(`${folder}/new.db`)));
  await restore(server.node, `${folder}/backup.devts`, { ignoreTables: true });
  await check(server, DUMP);
});
