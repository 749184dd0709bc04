/**
 * The data of version 0.7.0 still opens: a dump of PostgreSQL, a backup of the same server, and the SQLite file of a
 * single server. All were taken while the servers ran. Each check describes a part of their contents.
 */
import {
  assert,
  assertArrayIncludes,
  assertEquals,
  assertRejects,
} from "@std/assert";
import { restore } from "@devts/devts/backup";
import { mount } from "@devts/devts/define";
import { postgres } from "@devts/devts/storage/postgres";
import { sqlite } from "@devts/devts/storage/sqlite";
import { RunConflictError } from "@devts/devts/workflows";
import { propertiesOf } from "@devts/node/internal";
import { run } from "../../devts/cli/_run.ts";
import { eventually } from "../../node/tests/_support.ts";
import { Postgres, POSTGRES_BIN, sql } from "../harness/_postgres.ts";
import { databaseWith, range, unpack } from "../harness/_stored.ts";
import {
  fieldsOf,
  type OrderData,
  RETIRED,
  type Server,
  start,
} from "../harness/_stored_labels_app.ts";

const TICKETS = 400;
const SELLERS = ["s0", "a=b, küche ☕", "s2"];
const ORDERS = range(0, 120).map(orderAt);
/** The jobs of a backlog before this one have ended, and the next 50 have begun. It is in the middle of a pack. */
const DRAINED = 250;
const [BOUNCED, CANCELLED, REMOVED] = [7, 390, 391];

/** What differs between the storages, and what 0.7.0 gave out. */
interface Copy {
  /** The numbers of jobs in the backlogs. */
  readonly sizes: Readonly<Record<Backlog, number>>;
  /** The ids of job 1, the bounced one, the last done one, the cancelled one, the removed one and the last one. */
  readonly ids: Readonly<Record<Backlog, readonly string[]>>;
  /** The cursor after ten open orders of "s0". */
  readonly next: string;
  /** The time and the random number of the run "raced". */
  readonly drawn: readonly number[];
  /** A fencing token of the deleted feature. */
  readonly token: number;
  /** The reports of the group "d" that were added with SQL. */
  readonly fromSql: readonly string[];
}
type Backlog = "mails" | "imports";

/** The SQLite file. */
const ALONE: Copy = {
  sizes: { mails: 600, imports: 400 },
  ids: {
    mails: [
      "01a2d450-9993-7e5a-94ad-871f1c4b6282",
      "01a2d450-9993-70b6-a530-870c8e64057b",
      "01a2d450-9994-7ab3-9c65-07cc4999b07c",
      "01a2d450-9995-7e32-98ee-18ecceb52918",
      "01a2d450-9995-7224-84a5-235abf271e62",
      "01a2d450-9996-7723-99d0-8757d5f5c97c",
    ],
    imports: [
      "01a2d450-9ba8-7842-a24c-c442baf412dd",
      "01a2d450-9ba8-71a4-b05c-a9c334fea93d",
      "01a2d450-9bb4-7e3c-8898-b76b18efda11",
      "01a2d450-9bb5-7b9c-99d9-8b940fdafb92",
      "01a2d450-9bb5-722c-b27d-390a1170478e",
      "01a2d450-9bb5-76e5-80fa-059eddb8bc3f",
    ],
  },
  next: "ZmYxNzJiNWFlZmFlMDAwZS9vODE",
  drawn: [1798858395184, 0.20437172309156537],
  token: 1,
  fromSql: [],
};
/** The dump, and the backup. */
const DUMP: Copy = {
  sizes: { mails: 600, imports: 20_500 },
  ids: {
    mails: [
      "01a2d451-3a52-7f05-9671-4ffffea4c117",
      "01a2d451-3a52-7f05-94af-bac51e2edf4d",
      "01a2d451-3a5d-7f07-a6a4-ab3147e62e93",
      "01a2d451-3a5d-7f08-b089-b3953f7aaf60",
      "01a2d451-3a5d-7f08-8ecf-6f8c0a2e64ef",
      "01a2d451-3a5e-7f0a-8b09-6006b46f7aaa",
    ],
    imports: [
      "01a2d451-3bd7-7f4a-9b7c-9a7d8319920f",
      "01a2d451-3bd7-7f4a-b625-8a5dff85bee0",
      "01a2d451-3bdf-7f4c-a756-1efb769f1a56",
      "01a2d451-3be0-7f4d-a1ad-71e46584f8cd",
      "01a2d451-3be0-7f4d-81c4-e2bfba2c962b",
      "01a2d451-3d8b-7f1b-8c09-10cceece8604",
    ],
  },
  next: "ZmYxNzJiNWFlZmFlMGFiN2JjMWY5NjY5Njc3NmI0NDY3NGEyNTRlZTZlODI",
  drawn: [1798858436665, 0.14828028466345344],
  token: 258250005651,
  fromSql: ["d1"],
};

function orderAt(n: number): OrderData {
  return { seller: SELLERS[n % 3] ?? "", state: n % 4 ? "open" : "paid", n };
}

/** Returns the keys that a search of orders must find, the newest first. */
function keysOf(seller: string, state?: string): string[] {
  return ORDERS
    .filter((one) =>
      one.seller === seller && one.state === (state ?? one.state)
    )
    .map(({ n }) => `o${n}`).reverse();
}

function reasonOf(error: unknown): unknown {
  return propertiesOf(error).reason ?? error;
}

/** A search may reject while servers relabel. Resolves to its first answer, or to the reason of another error. */
async function answer(search: () => Promise<unknown>): Promise<unknown> {
  let found: unknown;
  await eventually(async () =>
    (found = await search().catch(reasonOf)) !== "incomplete"
  );
  return found;
}

function find(
  { orders }: Server,
  ...args: Parameters<Server["orders"]["find"]>
): Promise<unknown> {
  return answer(async () =>
    (await orders.find(...args)).items.map(({ key }) => key)
  );
}

/** Returns the results of a queue in ascending order. */
async function resultsOf(queue: Server[Backlog]): Promise<number[]> {
  const all = await Array.fromAsync(
    queue.list("done"),
    ({ result }) => result ?? NaN,
  );
  return all.sort((a, b) => a - b);
}

function untilEmpty(queue: Server[Backlog]): Promise<void> {
  return eventually(async () => {
    const { waiting, running } = await queue.counts();
    return waiting + running === 0;
  });
}

/** About a quarter of the tickets had got their state in upper case. */
async function checkRelabelling({ tickets }: Server): Promise<void> {
  const searches = [
    { state: "OPEN" },
    { state: "PAID" },
    { state: "open" },
    { seller: "s0", state: "PAID" },
  ];
  assertEquals(
    await Promise.all(
      searches.map((labels) => answer(() => tickets.count(labels))),
    ),
    [TICKETS * 3 / 4, TICKETS / 4, 0, Math.ceil(TICKETS / 12)],
  );
}

/** Each order was "new" at first. A further one was erased, and one has an invalid label. */
async function checkOrders(server: Server): Promise<void> {
  const { orders } = server;
  for (const seller of SELLERS) {
    assertEquals(await find(server, { seller }), keysOf(seller));
    for (const state of ["new", "open", "paid"]) {
      assertEquals(
        await find(server, { seller, state }),
        keysOf(seller, state),
      );
    }
  }
  assertEquals(await find(server, { $error: true }), ["invalid"]);
  assertEquals(await find(server, { seller: "s9", state: "open" }), "labels");
  assertEquals(
    await Promise.all(ORDERS.map(({ n }) => orders.get(`o${n}`).read())),
    ORDERS,
  );
  await orders.get("o0").save({ ...orderAt(0), state: "new" });
  assertEquals(await find(server, { seller: "s0", state: "new" }), ["o0"]);
  assertEquals(
    await find(server, { seller: "s0", state: "paid" }),
    keysOf("s0", "paid").slice(0, -1),
  );
}

/** Two products were sold for 4 euros, and one of them for 550 cents after a migration. The third has thrown. */
async function checkMigrations({ products }: Server): Promise<void> {
  assertEquals(await products.get("old").read(), [4_000, [4_000]]);
  assertEquals(await products.get("mixed").read(), [5_500, [4_000, 5_500]]);
  assertEquals(await products.get("rare").read(), [undefined, []]);
}

/** The id of each run is its plot. */
async function checkStoredRuns(
  { checkout, charges, parcels }: Server,
): Promise<void> {
  const runs = (
    labels: Parameters<typeof checkout.find>[0],
  ): Promise<unknown> =>
    answer(async () => (await checkout.find(labels)).items.map(({ id }) => id));
  assertEquals(await runs({ customer: "c2" }), ["raced", "pending"]);
  assertEquals(await runs({ customer: "c1", state: "running" }), [
    "cancelled",
    "waiting",
    "handled",
  ]);
  assertEquals(await runs({ customer: "c1", state: "failed" }), ["failed"]);
  await assertRejects(
    () =>
      checkout.start({ plot: "waiting", customer: "c9" }, { id: "waiting" }),
    RunConflictError,
  );
  const jobs = await Array.fromAsync(
    charges.list("failed"),
    ({ parent, handling }) => [parent?.id, handling],
  );
  assertEquals(jobs, [["handled", "handled"], ["pending", "pending"]]);
  const children = await Array.fromAsync(
    parcels.list("failed"),
    ({ id, handling }) => [id, handling],
  );
  assertEquals(children.sort(), [
    ["failed", undefined],
    ["handled", "handled"],
  ]);
  // Only the pending job counts, as a request to its run.
  assertEquals(await charges.retryAll(), 1);
  const { cause } = await assertRejects(() => checkout.result("failed"), Error);
  assertEquals(fieldsOf(cause), [true, "broken", 3]);
}

/** All runs go on, and repeat no finished step. */
async function checkEndsOfRuns(
  { checkout, charges, parcels, ran }: Server,
  copy: Copy,
): Promise<void> {
  await charges.resume();
  await checkout.retry("failed");
  await parcels.send("waiting", "go");
  for (const id of ["pending", "handled", "cancelled", "raced"]) {
    await checkout.send(id, "go");
  }
  const ends = {
    waiting: ["charged waiting", "shipped waiting"],
    failed: "carried",
    pending: "rejected",
    handled: ["sold out", "declined", "broken"].map((text) => [true, text, 3]),
    cancelled: "cancelled",
    raced: copy.drawn,
  };
  for (const [id, end] of Object.entries(ends)) {
    assertEquals(await checkout.result(id).catch(reasonOf), end, id);
  }
  assertEquals(ran.steps.sort(), ["cancelled/refund", "fragile/carry"]);
}

/** The tenants of a paused queue take turns. "c" is an ordering key, and the others are groups. */
async function checkTenants(
  { reports, ran }: Server,
  { fromSql }: Copy,
): Promise<void> {
  const jobs = await Promise.all(
    ["a4", "b1", "c1", ...fromSql].map((id) => reports.get(id)),
  );
  assertEquals(jobs.map((job) => job?.group), [
    "a",
    "b",
    undefined,
    ...fromSql.map(() => "d"),
  ]);
  await reports.resume();
  await eventually(() => ran.reports.length >= 8 + fromSql.length);
  for (const round of [["a1", "b1", "c1", ...fromSql], ["a2", "b2", "c2"]]) {
    assertEquals(ran.reports.splice(0, round.length).sort(), round);
  }
  assertEquals(ran.reports.sort(), ["a3", "a4"]);
}

/** A backlog of `addMany` is partly drained, and paused. A small tenant has added the import -1 last. */
async function checkBacklog(
  server: Server,
  copy: Copy,
  name: Backlog,
): Promise<void> {
  const [queue, ids, size] = [server[name], copy.ids[name], copy.sizes[name]];
  const open = range(DRAINED, size).filter((n) =>
    n !== CANCELLED && n !== REMOVED
  );
  if (name === "imports") open.unshift(-1);
  const { ready, running, done, failed, cancelled, paused } = await queue
    .stats();
  assertEquals(
    [ready + running, done, failed, cancelled, paused],
    [open.length, DRAINED - 1, 1, 1, true],
  );
  const some = await Promise.all(ids.map((id) => queue.get(id)));
  assertEquals(
    some.map((job) =>
      job && [job.state, job.state === "done" ? job.result : job.data]
    ),
    [
      ["done", 2],
      ["failed", BOUNCED],
      ["done", 2 * DRAINED - 2],
      ["failed", CANCELLED],
      null,
      ["waiting", size - 1],
    ],
  );
  assertEquals(
    await resultsOf(queue),
    range(0, DRAINED).filter((n) => n !== BOUNCED).map((n) => 2 * n),
  );
  const { cause } = await assertRejects(
    () => queue.result(ids[1] ?? ""),
    Error,
  );
  assertEquals(fieldsOf(cause), [true, "bounced", 3]);
  await queue.resume();
  await queue.result(ids.at(-1) ?? "");
  await untilEmpty(queue);
  assertEquals(server.ran[name].toSorted((a, b) => a - b), open);
}

/** One queue is retired with 20 jobs, and one feature was deleted. */
async function checkRetired({ node }: Server, copy: Copy): Promise<void> {
  const target = ["--join", node.addresses[0] ?? "", "--cluster", "compat"];
  const { code, out, errors } = await run(
    "features",
    "list",
    "--json",
    ...target,
  );
  assertEquals(code, 0, errors);
  const features: unknown = JSON.parse(out);
  assert(Array.isArray(features));
  assertEquals(
    features.map(propertiesOf).filter(({ state }) => state !== "used")
      .map(({ name, state, waiting }) => [name, state, waiting]),
    [["invoices/jobs", "unused", 20]],
  );
  const { invoices, drafts } = mount(node, RETIRED);
  await untilEmpty(invoices);
  assertEquals(await resultsOf(invoices), range(0, 20));
  assertEquals(await answer(() => drafts.count({ state: "open" })), 0);
  assertEquals(await drafts.get("draft").read(), undefined);
  assert(await drafts.get("draft").save(orderAt(2)) > copy.token);
}

async function check(server: Server, copy: Copy): Promise<void> {
  await checkRelabelling(server);
  await checkOrders(server);
  await checkMigrations(server);
  await checkStoredRuns(server);
  await checkEndsOfRuns(server, copy);
  await checkTenants(server, copy);
  await checkBacklog(server, copy, "mails");
  assertArrayIncludes(server.ran.repeats, range(DRAINED, DRAINED + 50));
  await checkBacklog(server, copy, "imports");
  assert(server.ran.imports.indexOf(-1) < 100, "the small tenant has waited");
}

/** Also checks what no backup keeps: the cursor of a search, and the features that no server has. */
async function checkOriginal(server: Server, copy: Copy): Promise<void> {
  assertEquals(
    await find(server, { seller: "s0", state: "open" }, { after: copy.next }),
    keysOf("s0", "open").slice(10),
  );
  await check(server, copy);
  await checkRetired(server, copy);
}

Deno.test("the SQLite file of a single server of 0.7.0 has all its data", async () => {
  await using stack = new AsyncDisposableStack();
  const folder = await unpack("labels_1", stack);
  await checkOriginal(await start(sqlite(`${folder}/alone.db`), stack), ALONE);
});

Deno.test({
  name: "a dump of schema version 6 has all its data, also in its views",
  ignore: !POSTGRES_BIN,
  async fn() {
    await using stack = new AsyncDisposableStack();
    const url = await databaseWith("labels_1", stack);
    const server = await start(postgres(url), stack);
    const count = async (rows: string): Promise<number> =>
      (await sql(url, `select from devts.${rows}`)).length;
    const mails = "jobs where queue = 'mails'";
    assertEquals(await count(mails), DUMP.sizes.mails - 1);
    assertEquals(await count(`${mails} and state = 'done'`), DRAINED - 1);
    assertEquals(
      await count("labels where name = 'orders' and labels->>'state' = 'paid'"),
      ORDERS.length / 4,
    );
    await checkOriginal(server, DUMP);
  },
});

for (const kind of ["PostgreSQL", "SQLite"]) {
  Deno.test({
    name: `a backup of 0.7.0 restores all its data into ${kind}`,
    ignore: kind === "PostgreSQL" && !POSTGRES_BIN,
    async fn() {
      await using stack = new AsyncDisposableStack();
      const folder = await unpack("labels_1", stack);
      const storage = kind === "SQLite"
        ? sqlite(`${folder}/new.db`)
        : postgres(stack.use(await Postgres.start()).url);
      const server = await start(storage, stack);
      await restore(server.node, `${folder}/backup.devts`);
      await check(server, DUMP);
    },
  });
}
