/**
 * The data of version 0.8.0 still opens, and its work finishes: a dump of PostgreSQL, a backup of the same cluster, the
 * SQLite file of a single running server, and those of three killed voters. `facts.json` has what their handlers had done.
 */
import { Buffer } from "node:buffer";
import { assertEquals, assertRejects } from "@std/assert";
// @ts-types="@types/pg"
import pg from "pg";
import { createNode } from "@devts/devts";
import { restore } from "@devts/devts/backup";
import { sessions } from "@devts/devts/sessions";
import { postgres } from "@devts/devts/storage/postgres";
import { sqlite } from "@devts/devts/storage/sqlite";
import { eventually } from "../../node/tests/_support.ts";
import { POSTGRES_BIN } from "../harness/_postgres.ts";
import { databaseWith, unpack } from "../harness/_stored.ts";
import {
  type Cluster,
  type Family,
  type Plot,
  start,
  VOTERS,
} from "../harness/_stored_checksums_app.ts";

/** What had happened in one cluster. */
interface Saved {
  readonly cron: string;
  readonly families: Record<Family, {
    /** The entries of the ledger. */
    readonly effects: readonly string[];
    /** The idempotency keys of the calls that have used `once`. */
    readonly keys: Readonly<Record<string, string>>;
    /** The times of a long sleep and of a delayed job. */
    readonly due: { readonly sleep: number; readonly job: number };
  }>;
}

const SESSION = {
  user: "ada",
  team: { id: "küche ☕", role: "reader-of-the-team" },
  theme: "dark",
};

/** For each run: its stored state, how it ends, and the handlers that are called until then. Those after `?` may be. */
const RUNS: Record<
  Exclude<Plot, "orphaned">,
  [stored: string | null, end: unknown, ...calls: string[]]
> = {
  // A state of `null` is of a run that goes on by itself.
  sleeping: [null, [null, "did sleeping/after"], "after"],
  dormant: ["running", "cancelled", "undo"],
  waiting: ["running", ["go", "first", "second", "did waiting/after"], "after"],
  "waiting-twice": ["running", ["first", "go"]],
  backoff: [null, "did backoff/declined", "declined"],
  interrupted: [null, "did interrupted/billed slow", "billed slow"],
  all: [
    "running",
    [
      "did all/own",
      6,
      "did all/quick",
      "did all/delayed",
      "did all/child/ship",
      "go",
    ],
    "delayed",
    "child/ship",
  ],
  "all-failed": [
    "failed",
    ["did all-failed/declined", "did all-failed/child/ship"],
    "declined",
    "child/ship",
  ],
  "all-caught": ["running", "did all-caught/undo", "child/unpack"],
  raced: ["running", "go"],
  "raced-kept": ["running", "kept"],
  outrun: ["running", ["late", "did outrun/after"], "after"],
  "cancel-undoing": ["running", "cancelled", "refund"],
  "cancel-child": ["running", "cancelled", "child/unpack", "refund"],
  "cancel-step": [null, "cancelled", "?silent slow", "refund"],
  "cancel-job": ["running", "cancelled", "refund"],
  "cancel-shielded": [null, "cancelled", "charge", "refund"],
  "cancel-lax": [null, "cancelled", "refund", "notify"],
  "cancel-failed": ["failed", "cancelled", "declined refund"],
  failed: [
    "failed",
    ["did failed/child/ship", "did failed/after"],
    "child/declined",
    "child/ship",
    "after",
  ],
  pending: ["running", ["rejected", "rejected", "fulfilled"]],
  handled: ["running", [
    "handled/declined has failed",
    "handled/child/declined has failed",
  ]],
  // It may end in any way. Under `workflow()`, a cancel did not last, so there its retry may also do its work.
  withdrawn: ["failed", undefined],
  "withdrawn-refund": ["cancelled", "cancelled", "child/declined refund"],
  "withdrawn-undo": ["cancelled", "cancelled", "child/declined undo"],
  retried: [null, "did retried/flaky slow", "flaky slow"],
  repaired: ["failed", "did repaired/flaky"],
  "repaired-early": ["running", "did repaired-early/flaky"],
};
const MAILS = [
  "billed declined",
  "delayed",
  "far",
  "declined",
  "billed slow",
  "behind",
  "replacement",
].map((id) => `mail/${id}`);
const SALES = ["declined", "billed declined", "billed slow", "behind"].map((
  id,
) => `sale/${id}`);
const BILLED = [
  "interrupted/billed slow",
  "mail/billed declined",
  "mail/billed slow",
  "sale/billed declined",
  "sale/billed slow",
];

/** Returns `all`, less one entry for each entry of `some`. */
function without(all: readonly string[], some: readonly string[]): string[] {
  const left = all.toSorted();
  for (const one of some) {
    if (left.includes(one)) left.splice(left.indexOf(one), 1);
  }
  return left;
}
const endOf = (result: Promise<unknown>) =>
  result.catch(({ reason, name }) => reason ?? name);

/** `db` is the database with the table `fees`, if the receipts of `once` are there. */
async function checkFamily(
  family: Cluster["families"][number],
  saved: Saved,
  db: pg.Pool | undefined,
): Promise<void> {
  const {
    name,
    trace,
    ledger,
    charges,
    mails,
    parcels,
    orders,
    sales,
    billing,
  } = family;
  const { effects, keys, due } = saved.families[name];
  const runs = Object.entries(RUNS);
  const same = (what: string, found: unknown, expected: unknown): void =>
    assertEquals(found, expected, `${name}: ${what}`);

  // All is there.
  const resting = runs.filter(([, [stored]]) => stored);
  same(
    "states of runs",
    await Promise.all(
      resting.map(async ([id]) => [id, (await orders.get(id))?.state]),
    ),
    resting.map(([id, [stored]]) => [id, stored]),
  );
  same("removed run", await orders.get("orphaned"), null);
  same(
    "end of a sleep",
    (await orders.get("dormant"))?.steps.at(-1)?.due,
    due.sleep,
  );
  same(
    "history",
    (await orders.get("handled"))?.steps.map(({ name, state }) =>
      `${name} ${state}`
    ),
    [
      "begin done",
      "declined failed",
      "child failed",
      "refund done",
      "go waiting",
    ],
  );
  const failedRuns = [
    "failed",
    "handled",
    "orphaned",
    "pending",
    "withdrawn",
    "withdrawn-refund",
    "withdrawn-undo",
  ];
  same(
    "failed child runs",
    await Promise.all(
      failedRuns.map(async (id) => [id, (await parcels.get(id))?.state]),
    ),
    failedRuns.map((id) => [id, "failed"]),
  );
  const failedJobs = await Array.fromAsync(
    charges.list("failed"),
    ({ data, parent, error }) =>
      `${data} of ${parent?.id}: ${error?.endsWith(`${data} has failed`)}`,
  );
  const declined = [
    "all-caught",
    "all-failed",
    "failed/child",
    "handled",
    "handled/child",
    "orphaned",
    "orphaned/child",
    "pending",
    "pending/child",
    "withdrawn",
    "withdrawn/child",
  ].map((path) => `${path}/declined`);
  same(
    "failed child jobs",
    failedJobs.sort(),
    [...declined, "withdrawn-refund/child/declined refund"].map((data) =>
      `${data} of ${data.split("/")[0]}: true`
    ).sort(),
  );
  const [done, failed, cancelled, far] = await Promise.all(
    ["done", "billed declined", "cancelled", "far"].map((id) => mails.get(id)),
  );
  same(
    "jobs",
    [
      done?.result,
      failed?.state,
      failed?.attempts,
      cancelled?.cancelled,
      far?.state,
      far?.due,
      far?.priority,
    ],
    ["did mail/done", "failed", 1, true, "waiting", due.job, 7],
  );
  const letters = await Array.fromAsync(
    billing.failed(),
    (
      { position, data, error },
    ) => [position, data, error.endsWith(`${data} has failed`)],
  );
  same("dead letters", letters, [
    [1, "sale/declined", true],
    [2, "sale/billed declined", true],
  ]);
  same(
    "messages",
    await Array.fromAsync(
      sales.read({ from: "start", follow: false }),
      ({ data }) => data,
    ),
    ["sale/done", ...SALES],
  );

  // The work goes on.
  await orders.send("waiting", "note", "again", { id: "first" });
  await orders.send("waiting", "note", "second");
  await Promise.all([
    ...[
      "waiting",
      "waiting-twice",
      "all",
      "all-caught",
      "raced",
      "outrun",
      "pending",
      "handled",
      "repaired-early",
    ].map((id) => orders.send(id, "go", "go")),
    ...["all", "all-failed"].map((id) => parcels.send(id, "go")),
    ...["cancel-undoing", "cancel-job"].map((id) => orders.send(id, "undo")),
    orders.send("raced-kept", "next"),
    parcels.send("cancel-child", "undo"),
    orders.cancel("dormant"),
    ...["all-failed", "cancel-failed", "failed", "withdrawn", "repaired"].map((
      id,
    ) => endOf(orders.retry(id))),
    // Their parents are cancelled, and their compensations have failed.
    ...["withdrawn-refund", "withdrawn-undo"].map((id) =>
      endOf(parcels.retry(id))
    ),
    mails.retry("billed declined"),
    mails.update("far", { delay: 0 }),
    billing.retry(),
    // It has seen the failure of a job that was repaired since. So it may fail once more.
    orders.result("repaired-early").catch(() =>
      endOf(orders.retry("repaired-early"))
    ),
  ]);
  const ends = await Promise.all(runs.map(([id]) => endOf(orders.result(id))));
  for (const [at, [id, [, end]]] of runs.entries()) {
    if (end !== undefined) same(`end of the run ${id}`, ends[at], end);
  }
  const open = () =>
    Promise.all(
      [orders, parcels].flatMap((one) =>
        (["running", "blocked"] as const).map((state) =>
          Array.fromAsync(
            one.list(state),
            ({ id }) => `${one.name} ${id} ${state}`,
          )
        )
      ),
    );
  const openJobs = () =>
    Promise.all(
      [mails, charges].map(async (queue) =>
        (await queue.counts()).waiting + (await queue.counts()).running
      ),
    );
  const isQuiet = async () =>
    (await open()).flat().length === 0 &&
    (await openJobs()).every((count) => count === 0);
  await eventually(async () =>
    trace.calls.filter((call) => call.startsWith("withdrawn-")).length >= 2 &&
    await isQuiet()
  );
  same("consumer", await endOf(billing.caughtUp()), undefined);

  // Nobody wants the jobs that have still failed: their runs have gone on, are cancelled, or are gone.
  await charges.retryAll();
  // That asks their runs, which then release them.
  await eventually(async () =>
    (await Array.fromAsync(charges.list("failed")))
      .every(({ handling }) => handling !== "pending") && await isQuiet()
  );

  // Nothing was repeated, or left out.
  const listed = runs.flatMap(([id, [, , ...calls]]) =>
    calls.map((call) => ({
      what: `${id}/${call.replace("?", "")}`,
      isSure: call[0] !== "?",
    }))
  );
  const needed = [
    ...listed.filter(({ isSure }) => isSure).map(({ what }) => what),
    ...MAILS,
    ...SALES,
  ];
  const allowed = [
    ...listed.filter(({ isSure }) => !isSure).map(({ what }) => what),
    ...name.startsWith("plain")
      ? [
        "withdrawn/declined",
        "withdrawn/child/declined",
        "withdrawn/child/ship",
      ]
      : [],
  ];
  same("calls that are missing", without(needed, trace.calls), []);
  same("calls too many", without(trace.calls, [...needed, ...allowed]), []);
  for (
    const [first, then] of [
      ["cancel-child/child/unpack", "cancel-child/refund"],
      ["cancel-shielded/charge", "cancel-shielded/refund"],
      ["mail/billed slow", "mail/behind"],
      ["sale/billed slow", "sale/behind"],
    ] as const
  ) {
    same(
      `${first} before ${then}`,
      trace.calls.indexOf(first) < trace.calls.indexOf(then),
      true,
    );
  }
  same(
    "idempotency keys",
    BILLED.filter((what) => trace.keys[what] !== keys[what]),
    [],
  );
  const all = [...effects, ...trace.effects];
  await eventually(async () =>
    (await ledger.get("all").entries()).length >= all.length
  );
  const entries = await ledger.get("all").entries();
  same(
    "ledger: missing, too many, and doubled",
    [
      without(all, entries),
      without(entries, all),
      without(entries, [...new Set(entries)]),
    ],
    [[], [], []],
  );
  same("calls of methods", await ledger.get("methods").entries(), ["booked"]);
  if (db) {
    same(
      "table",
      (await db.query("select what from fees where family = $1", [name])).rows
        .map(({ what }) => what).sort(),
      BILLED,
    );
  }
}

async function checkQueues(
  { trace: { calls }, reports, cleanup, imports, invites, logins }:
    Cluster["queues"],
  saved: Saved,
): Promise<void> {
  const same = (what: string, found: unknown, expected: unknown): void =>
    assertEquals(found, expected, what);
  const callsOf = (word: string) =>
    calls.filter((call) => call.startsWith(word)).sort();
  same(
    "sessions",
    [await logins.get("kept"), await logins.get("ended")],
    [SESSION, null],
  );

  same(
    "job with a schema",
    [(await invites.stats()).paused, (await invites.get("ada"))?.data],
    [true, { to: "ada", by: "writing" }],
  );
  // The code no longer declares "dropped". The others were due once while no server ran.
  await eventually(async () =>
    (await invites.schedules()).length === 2 &&
    (await invites.stats()).ready >= 3
  );
  same(
    "schedules",
    (await invites.schedules()).map((
      { name, cron, group },
    ) => [name, cron, group]).sort(),
    [["missed", saved.cron, "system"], ["own", saved.cron, "acme"]],
  );

  same(
    "failed jobs",
    await Array.fromAsync(imports.list("failed"), ({ id }) => id),
    ["i1", "i2", "i3"],
  );
  await Promise.all([
    cleanup.resume(),
    invites.resume(),
    reports.add("c1", { group: "c" }),
  ]);
  await eventually(() =>
    callsOf("cleanup").length >= 3 && callsOf("invite").length >= 3 &&
    callsOf("report").length >= 4
  );
  await eventually(async () =>
    (await Promise.all(
      [cleanup, imports, invites].map((queue) => queue.counts()),
    )).every(({ running }) => running === 0)
  );
  same(
    "jobs of onFailed",
    [
      callsOf("cleanup").map((call) => call.replace("Error: ", "")),
      callsOf("import"),
    ],
    [["i1", "i2", "i3"].map((id) => `cleanup ${id} ${id}.csv unreadable`), []],
  );
  same("jobs of schedules", callsOf("invite"), [
    "invite ada by writing in acme",
    "invite missed by reading in system",
    "invite own by hand in acme",
  ]);
  same(
    "limits of groups",
    callsOf("report"),
    ["b1", "b2", "b3", "c1"].map((id) => `report ${id}`),
  );
  same(
    "job beyond the rate of its group",
    [(await reports.get("a6"))?.state, (await reports.get("a6"))?.group],
    ["waiting", "a"],
  );
}

async function check(
  { families, queues }: Cluster,
  saved: Saved,
  db?: pg.Pool,
): Promise<void> {
  await Promise.all([
    ...families.map((one) => checkFamily(one, saved, db)),
    checkQueues(queues, saved),
  ]);
}

/** Unpacks the files, and returns their folder and the facts of one cluster. */
async function open(
  cluster: "alone" | "replicated" | "postgres",
  stack: AsyncDisposableStack,
): Promise<[string, Saved]> {
  const folder = await unpack("checksums_1", stack);
  return [
    folder,
    JSON.parse(await Deno.readTextFile(`${folder}/facts.json`))[cluster],
  ];
}

for (
  const [cluster, files] of [
    ["alone", ["alone"]],
    ["replicated", VOTERS],
  ] as const
) {
  Deno.test(`the work in SQLite files of 0.8.0 finishes: ${cluster}`, async () => {
    await using stack = new AsyncDisposableStack();
    const [folder, saved] = await open(cluster, stack);
    const storages = files.map((name) => sqlite(`${folder}/${name}.db`));
    await check(await start(storages, saved, stack), saved);
  });
}

Deno.test("the checksums of 0.8.0 still count", async () => {
  await using stack = new AsyncDisposableStack();
  const [folder] = await open("alone", stack);
  const file = `${folder}/alone.db`;
  const bytes = Buffer.from(await Deno.readFile(file));
  const { role } = SESSION.team;
  while (bytes.includes(role)) bytes.write("l", bytes.indexOf(role));
  await Deno.writeFile(file, bytes);
  const node = stack.use(
    createNode({ cluster: "compat", logLevel: "none", storage: sqlite(file) }),
  );
  const logins = node.use("sessions", sessions());
  await assertRejects(
    () =>
      node.start({ listen: "tcp://127.0.0.1:0" }).then(() =>
        logins.get("kept")
      ),
    Error,
    "damaged",
  );
});

for (const schema of ["devts", "restored"]) {
  Deno.test({
    name: `the work in a ${
      schema === "devts" ? "dump" : "backup"
    } of 0.8.0 finishes on PostgreSQL, with its receipts`,
    ignore: !POSTGRES_BIN,
  }, async () => {
    await using stack = new AsyncDisposableStack();
    const [folder, saved] = await open("postgres", stack);
    const url = await databaseWith("checksums_1", stack);
    const db = stack.adopt(
      new pg.Pool({ connectionString: url }),
      (pool) => pool.end(),
    );
    const cluster = await start(
      [postgres(url, { schema })],
      { ...saved, db },
      stack,
    );
    if (schema === "devts") {
      const { rows } = await db.query(
        "select state from devts.jobs where id = 'bad'",
      );
      assertEquals(rows, [{ state: "refused" }]);
    } else {
      for (const table of ["effects", "effect_rounds", "effect_tallies"]) {
        await db.query(`insert into restored.${table} table devts.${table}`);
      }
      // The application has declared its schedules by now.
      await restore(cluster.node, `${folder}/backup.devts`, {
        overwrite: true,
      });
    }
    await check(cluster, saved, db);
  });
}

Deno.test("the work in a backup of 0.8.0 finishes on SQLite", async () => {
  await using stack = new AsyncDisposableStack();
  const [folder, saved] = await open("postgres", stack);
  const cluster = await start([sqlite(`${folder}/new.db`)], saved, stack);
  await restore(cluster.node, `${folder}/backup.devts`, {
    overwrite: true,
    ignoreTables: true,
  });
  await check(cluster, saved);
});
