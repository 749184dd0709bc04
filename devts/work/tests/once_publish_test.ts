/** The rules of `../attempts/README.md` for what a handler with `once` publishes, on PostgreSQL, with planted faults. */
import {
  assert,
  assertEquals,
  AssertionError,
  assertMatch,
  assertRejects,
  assertStringIncludes,
  assertThrows,
} from "@std/assert";
import { PGlite } from "@electric-sql/pglite";
import { createNode, type Node, type WorkFailure } from "@devts/devts";
import { KeyedObject, objects } from "@devts/devts/objects";
import { memoryStorage } from "@devts/devts/storage";
import { testClock } from "@devts/devts/testing";
import { memory } from "@devts/transport/memory";
import { eventually } from "../../../node/tests/_support.ts";
import { mutantTest } from "../../../tests/harness/_mutant.ts";
import { faultTest, type Test } from "../../../tools/runner/_depth.ts";
import { MemoryFile } from "../../backup/_memory_file.ts";
import { backupWith } from "../../backup/backup.ts";
import { restoreWith } from "../../backup/restore.ts";
import type { ClusterView } from "../../inspect/cluster.ts";
import { type Jobs, PermanentError } from "../../jobs/mod.ts";
import { tinyJobs } from "../../jobs/tests/_database_cluster.ts";
import { Postgres, POSTGRES_BIN, sql } from "../../postgres/_server.ts";
import { migrationSql } from "../../postgres/schema.ts";
import type { Topic } from "../../topics/mod.ts";
import type { Effects } from "../attempts/effect_types.ts";
import { type Parts, PATIENT, REAL, Shop } from "./_once.ts";
import { readerOf } from "../../inspect/_reader.ts";

const { backoff: _, ...TOPIC } = PATIENT;
/** Options with which failed work awaits its retry for ever. */
const NO_RETRY = { backoff: 3_600_000, attempts: 5 };
const CONFLICT = "do 'begin raise serialization_failure; end'";
const SHOWN =
  "a job whose handler does not finish after that is shown as failed";
const UNFINISHED = "after its once() had committed";

/** A change of the schema, or of a module that one of the {@linkcode Parts} uses. */
type Fault =
  | readonly [code: string, fault: string]
  | readonly [code: string, fault: string, part: keyof Parts, file: string];

interface Rule {
  check(shop: Shop): Promise<void>;
  readonly faults?: readonly Fault[];
}

/** Waits for what a planted fault can prevent. */
async function until(condition: () => Promise<boolean>): Promise<void> {
  const end = performance.now() + 30_000;
  await eventually(async () => await condition() || performance.now() > end);
  assert(await condition(), `It never holds: ${condition}`);
}

/** Keeps the arguments of its calls. */
class Journal extends KeyedObject {
  add(note: string): void {
    this.store.append("note/", note);
  }
  notes(): string[] {
    return this.store.list("note/");
  }
}

/** The target of items. Unlike a queue, it has no ids that would hide a double. */
class Notes {
  readonly journal;

  constructor(node: Node) {
    this.journal = node.use("journals", objects(Journal)).get("journal");
  }

  add({ publish }: Pick<Effects, "publish">, note: string): void {
    publish(this.journal, "add", note);
  }

  /** Waits for as many notes as `expected` has, and compares them without their order. */
  async are(expected: string): Promise<void> {
    const all = expected.split(" ").sort();
    await until(
      async () => (await this.journal.notes()).length >= all.length,
    );
    assertEquals((await this.journal.notes()).toSorted(), all);
  }
}

/** Adds a queue, a topic and a workflow whose handlers call one function with their data. */
function sources(
  node: Node,
  parts: Parts,
  handle: (item: string, effects: Effects) => Promise<unknown>,
) {
  const queue = node.use("queue", parts.jobs<string>(PATIENT));
  const sales = node.use("sales", parts.topic<string>(TOPIC));
  const flow = node.use(
    "flow",
    parts.workflow(
      (step, item: string) =>
        step.do("sell", async (context) => void await handle(item, context)),
      PATIENT,
    ),
  );
  queue.work(async (item, context) => void await handle(item, context));
  sales.consume("sell", handle, { backoff: 1 });
  const submit = (): Promise<unknown> =>
    Promise.all([
      queue.add("job", { id: "job" }),
      sales.publish("message"),
      flow.start("step", { id: "step" }),
    ]);
  const done = (): Promise<unknown> =>
    Promise.all([
      queue.result("job"),
      sales.consumer("sell").caughtUp(),
      flow.result("step"),
    ]);
  return { queue, sales, flow, submit, done };
}

async function isOutboxEmpty(shop: Shop): Promise<boolean> {
  const query =
    `select from ${shop.schema}.outbox where cluster = '${shop.name}'`;
  return (await shop.sql(query)).length === 0;
}

function failuresOf(node: Node): WorkFailure[] {
  const all: WorkFailure[] = [];
  node.onSystem("failure", (failure) => {
    if (String(failure.error).includes(UNFINISHED)) all.push(failure);
  });
  return all;
}

/** Waits until a queue or a topic has no doubts. */
async function resolved(shop: Shop): Promise<void> {
  const query =
    `select from ${shop.schema}.rows join ${shop.schema}.keys using (id)
    where starts_with(feature, '${shop.name}/') and slot ~ '^d(stopped|skipped)/'`;
  await until(async () => (await shop.sql(query)).length === 0);
}

async function failedJobs(queue: Jobs<string, void>): Promise<string[]> {
  const all = await Array.fromAsync(queue.list("failed"));
  return all.filter(({ error }) => error.includes(UNFINISHED))
    .map(({ id }) => id).sort();
}

async function rebuild(
  shop: Shop,
  sales: Topic<string>,
  meanwhile?: () => unknown,
): Promise<void> {
  const transaction = await shop.pool.connect();
  try {
    await transaction.query("begin");
    await sales.consumer("sell").seek("start", { transaction });
    await transaction.query(`delete from ${shop.name}`);
    await meanwhile?.();
  } finally {
    await transaction.query("commit");
    transaction.release();
  }
}

/** Moves the cluster of a shop to a node in memory, which `setUp` gives the same features. */
async function restored<T>(
  stack: AsyncDisposableStack,
  from: Node,
  cluster: string,
  setUp: (node: Node) => T,
): Promise<T> {
  const file = new MemoryFile();
  await backupWith(file, from, "file", {});
  await from.close();
  const node = stack.use(
    createNode({
      cluster,
      storage: memoryStorage(),
      transport: memory(),
      logLevel: "none",
    }),
  );
  const features = setUp(node);
  await node.start();
  await restoreWith(file, node, "file", {
    ignoreTables: true,
    overwrite: true,
  });
  return features;
}

const RULES: Readonly<Record<string, Rule>> = {
  "each kind of item commits with the SQL, once and in order": {
    async check(shop) {
      const { node, parts, pool } = shop;
      const notes = new Notes(node);
      const mails = node.use("mails", parts.jobs<string>(PATIENT));
      const news = node.use("news", parts.topic<string>(TOPIC));
      const visits = node.use(
        "visits",
        parts.workflow(async (step, item: string) => [
          item,
          (await step.waitFor("note"))?.data,
          (await step.waitFor("note"))?.data,
        ]),
      );
      const calls = new Map<string, number>();
      const handle = async (item: string, effects: Effects): Promise<void> => {
        const { once, publish } = effects;
        const call = (): number => calls.get(item) ?? 0;
        await once(pool, async (tx) => {
          calls.set(item, call() + 1);
          publish(mails, item);
          publish(news, item);
          publish(visits, item, { id: item });
          for (const n of [1, 2]) {
            notes.add(effects, `${item}${n}`);
            publish(visits, n, { id: item, message: "note" });
          }
          await shop.sell(tx, item);
          if (call() === 1) throw new Error("before the commit");
          if (call() === 2) await tx.query(CONFLICT);
        }, { conflictRetry: "function" });
        calls.set(item, call() + 1);
        if (call() === 4) throw new Error("after the commit");
      };
      const { submit, done } = sources(node, parts, handle);
      await submit().then(done);
      const all = ["job", "message", "step"];
      await notes.are(all.map((item) => `${item}1 ${item}2`).join(" "));
      const order = await notes.journal.notes();
      for (const item of all) {
        assert(order.indexOf(`${item}1`) < order.indexOf(`${item}2`));
        await eventually(async () => await visits.get(item) !== null);
        assertEquals(await visits.result(item), [item, 1, 2]);
      }
      await eventually(async () =>
        (await mails.counts()).waiting >= 3 && (await news.stats()).end >= 3
      );
      for (
        const list of [mails.list("waiting"), news.read({ follow: false })]
      ) {
        const data = await Array.fromAsync<{ data: unknown }, unknown>(
          list,
          (one) => one.data,
        );
        assertEquals(data.sort(), all);
      }
      assertEquals(await shop.sold(), all.join(" "));
      await eventually(() => isOutboxEmpty(shop));
    },
    faults: [
      ["joined = undefined;", "", "jobs", "receipts.ts"],
      ["if a ? 'items' and", "if false and"],
    ],
  },

  "those items arrive although their handler never ends, and its work is gone":
    {
      async check(shop) {
        const { node, parts, pool } = shop;
        const notes = new Notes(node);
        const never = shop.gate();
        let committed = 0;
        const { queue, sales, flow, submit } = sources(
          node,
          parts,
          async (item, effects) => {
            await effects.once(pool, () => notes.add(effects, item));
            committed++;
            await never.passed;
          },
        );
        {
          await using _stop = await stopPumps(shop);
          await submit();
          await eventually(() => committed === 3);
          await Promise.all([
            queue.remove("job"),
            flow.remove("step"),
            sales.consumer("sell").remove(),
          ]);
        }
        await notes.are("job message step");
        // A removed run keeps nothing.
        await eventually(async () =>
          (await shop.sql(
            `select from ${shop.schema}.rows where slot like 'dtaken/%' and id in (
            select id from ${shop.schema}.keys where starts_with(feature, '${shop.name}/'))`,
          )).length === 0
        );
      },
    },

  "a row that stays in the table after its move is not taken again": {
    async check(shop) {
      const { node, parts, pool } = shop;
      const notes = new Notes(node);
      const { flow, submit, done } = sources(
        node,
        parts,
        (item, effects) => effects.once(pool, () => notes.add(effects, item)),
      );
      const table = `${shop.schema}.outbox`;
      await shop.sql(
        `create function ${shop.name}() returns trigger language plpgsql as 'begin raise ''kept''; end';
        create trigger ${shop.name} before delete on ${table} for each row
          when (old.cluster = '${shop.name}') execute function public.${shop.name}()`,
      );
      await submit().then(done);
      await notes.are("job message step");
      await flow.remove("step");
      await shop.sql(`drop trigger ${shop.name} on ${table}`);
      await eventually(() => isOutboxEmpty(shop));
      // The items of one run arrive in order.
      await flow.result(await flow.start("last", { id: "step" }));
      await eventually(async () =>
        (await notes.journal.notes()).includes("last")
      );
      await notes.are("job message step last");
    },
    faults: [[
      "for (const name of receipts) store.set(name, true);",
      "",
      "workflow",
      "run_items.ts",
    ]],
  },

  "an item that belongs to no call of the function, or is too large, is refused":
    {
      async check(shop) {
        const notes = new Notes(shop.node);
        const queue = shop.node.use("queue", shop.parts.jobs<null>(PATIENT));
        queue.work(async (_, effects) => {
          const add = (): void => notes.add(effects, "x".repeat(100_000));
          const [inside, beside, ended] = [
            shop.gate(),
            shop.gate(),
            shop.gate(),
          ];
          let straggler: Promise<void> | undefined;
          const large = effects.once(shop.pool, async (tx) => {
            await shop.sell(tx, "large");
            straggler = ended.passed.then(add);
            inside.open();
            await beside.passed;
            for (;;) add();
          });
          await inside.passed;
          assertThrows(add, PermanentError, "beside once()");
          beside.open();
          await assertRejects(() => large, RangeError, "publish less");
          ended.open();
          await assertRejects(async () => await straggler, Error, "has ended");
          await effects.once(shop.pool, () => notes.add(effects, "small"));
        });
        await queue.result(await queue.add(null, { attempts: 1 }));
        await notes.are("small");
        assertEquals(await shop.sold(), "");
      },
    },

  "a role that may only add jobs cannot add items": {
    async check(shop) {
      const notes = new Notes(shop.node);
      const queue = shop.node.use("queue", shop.parts.jobs<null>(PATIENT));
      queue.work((_, effects) =>
        effects.once(shop.pool, () => notes.add(effects, "a"))
      );
      const table = `${shop.schema}.outbox`;
      {
        await using _stop = await stopPumps(shop);
        await queue.result(await queue.add(null));
        await shop.sql(
          `select ${shop.schema}.add_encoded(json_build_object('cluster', cluster, 'queue', queue, 'rows',
            json_build_array(json_build_object('id', id, 'bytes', encode(bytes, 'base64'), 'options', options)))::text)
          from ${table} where cluster = '${shop.name}'`,
        );
      }
      const errors = async (): Promise<unknown[]> =>
        (await shop.sql(
          `select error from ${table} where cluster = '${shop.name}'`,
        ))
          .map(({ error }) => error);
      await eventually(async () => !(await errors()).includes(null));
      assertEquals(await errors(), ["only once() adds rows with this name"]);
      await notes.are("a");
      await shop.sql(`delete from ${table}`);
    },
    faults: [["isFromOnce && ", "", "jobs", "item_outbox.ts"]],
  },

  "items that wait in the table are shown with the feature of their handler": {
    async check(shop) {
      const { node, parts, pool } = shop;
      const notes = new Notes(node);
      const { submit, done } = sources(
        node,
        parts,
        (item, effects) => effects.once(pool, () => notes.add(effects, item)),
      );
      const read = readerOf(node);
      {
        await using _stop = await stopPumps(shop);
        await submit().then(done);
        await shop.sql(
          `update ${shop.schema}.outbox set added = now() - interval '2 minutes'`,
        );
        const names = ["flow", "queue", "sales"];
        let metrics = "";
        // It leaves out what does not answer within seconds.
        await until(async () => {
          metrics = await (await read("metrics")).text();
          return /^devts_outbox_oldest_wait_seconds.* 1\d\d/m.test(metrics);
        });
        assertEquals(metrics.match(/.*\/once".*state.*/g), null);
        for (const name of names) {
          assertStringIncludes(metrics, `once_rows{queue="${name}"} 1`);
          assertMatch(metrics, RegExp(`seconds{queue="${name}"} 1\\d\\d`));
        }
        let view: ClusterView | undefined;
        await until(async () => {
          view = await (await read("cluster")).json();
          return Boolean(view?.queues?.[0]?.outbox);
        });
        const { queues = [], topics = [], workflows = [] } = view ?? {};
        assertEquals(queues.map((one) => [one.name, one.outbox?.count]), [
          ["queue", 0],
        ]);
        assertEquals(
          [
            workflows[0]?.outbox,
            queues[0]?.outbox?.problem,
            topics[0]?.outboxProblem,
          ].map((text) =>
            /items of 1 once\(\) of "(\w+)"/.exec(text ?? "")?.[1]
          ),
          names,
        );
        // A search would take any other name for a feature without servers.
        const [, waiting = []] = await shop.backend.stored?.() ?? [];
        assertEquals(waiting.toSorted(), names);
      }
      await notes.are("job message step");
    },
  },

  "a backup has the items that wait in the table": {
    async check(shop) {
      const { node, parts, pool } = shop;
      const setUp = (node: Node) => {
        const notes = new Notes(node);
        const handle = (item: string, effects: Effects): Promise<void> =>
          effects.once(pool, () => notes.add(effects, item));
        return { notes, ...sources(node, parts, handle) };
      };
      const { submit, done } = setUp(node);
      await using stack = new AsyncDisposableStack();
      stack.use(await stopPumps(shop));
      const add = (): Promise<unknown> =>
        shop.sql(
          `select ${shop.schema}.add_job('${shop.name}', 'queue', '"later"', delay => 1e9)`,
        );
      // Other rows come before and after them.
      await add();
      await submit().then(done);
      await add();
      const moved = await restored(stack, node, shop.name, setUp);
      await moved.notes.are("job message step");
      assertEquals((await moved.queue.counts()).waiting, 2);
      await shop.sql(`delete from ${shop.schema}.outbox`);
    },
    faults: [[
      "post(itemsOf(codec, row.published));",
      "{}",
      "topic",
      "pending_items.ts",
    ]],
  },

  "a job that is stopped after its commit still publishes, but ends its chain":
    {
      async check(shop) {
        const notes = new Notes(shop.node);
        const queue = shop.node.use("queue", shop.parts.jobs<string>(PATIENT));
        const failures = failuresOf(shop.node);
        const begun = new Set<string>();
        queue.work(async (fate, job) => {
          begun.add(fate);
          if (fate.startsWith("next")) return;
          const { id } = job;
          const isFirst = !begun.has(`${fate} again`);
          begun.add(`${fate} again`);
          await job.once(shop.pool, (tx) => shop.sell(tx, fate));
          if (isFirst && fate === "replaced") {
            await queue.add("next", { id, replace: true });
          } else if (isFirst) {
            await queue
              [["removed", "slow"].includes(fate) ? "remove" : "cancel"](id);
          }
          if (fate === "aborted") await eventually(() => job.signal.aborted);
          if (fate === "renewed") {
            await queue.add("next 1", { id, replace: true });
          }
          if (fate === "renewed") await eventually(() => begun.has("next 1"));
          // The queue frees the key of a removed job after some seconds.
          if (fate === "slow") await queue.add("next 2", { key: fate });
          if (fate === "slow") await eventually(() => begun.has("next 2"));
          notes.add(job, fate);
          if (fate === "chain") job.publish(queue, "next link");
        });
        const fates = "aborted cancelled chain removed renewed replaced slow";
        for (const id of fates.split(" ")) {
          await queue.add(id, { id, key: id === "slow" ? id : "" });
        }
        await notes.are(fates);
        assertEquals((await queue.get("aborted"))?.state, "done");
        assertEquals((await queue.get("cancelled"))?.state, "done");
        assertEquals(await queue.get("removed"), null);
        assert((await queue.get("chain"))?.cancelled);
        assert(!begun.has("next link"));
        // Its retry continues the chain, and publishes nothing else.
        await queue.retry("chain");
        await eventually(() => begun.has("next link"));
        await queue.result(await queue.add("last", { id: "last" })).catch(
          () => {},
        );
        await eventually(async () =>
          (await notes.journal.notes()).includes("last")
        );
        await notes.are(`${fates} last`);
        assertEquals(failures, []);
      },
      faults: [
        ["this.#post(stopped.job, others);", "", "jobs", "queue.ts"],
        ["{ ...job, hasPublished: true }", "job", "jobs", "queue.ts"],
      ],
    },

  [SHOWN]: {
    async check(shop) {
      const notes = new Notes(shop.node);
      const queue = shop.node.use(
        "queue",
        shop.parts.jobs<string>({ ...PATIENT, ...NO_RETRY }),
      );
      const failures = failuresOf(shop.node);
      let [isBroken, count] = [true, 0];
      queue.work(async (fate, job) => {
        if (fate !== "uncommitted") {
          await job.once(shop.pool, (tx) => shop.sell(tx, fate));
        }
        count++;
        if (isBroken && fate === "long") {
          await eventually(() => job.signal.aborted);
          return;
        }
        if (isBroken) throw new Error("broken");
        notes.add(job, job.id);
      });
      const fates = ["cancelled", "long", "removed", "replaced", "uncommitted"];
      // They make a queue with tiny sizes long.
      const later = { data: "later", delay: 1e9 };
      await queue.addMany(Array.from({ length: 200 }, () => later));
      for (const id of fates) await queue.add(id, { id, key: id });
      await eventually(async () =>
        count === fates.length && (await queue.counts()).running === 1
      );
      await queue.cancel("cancelled");
      await queue.cancel("long");
      await queue.add("next", { id: "replaced", replace: true, delay: 1e9 });
      assertEquals(await queue.removeAll("delayed"), 203);
      await queue.addMany(Array.from({ length: 200 }, () => later));
      await resolved(shop);
      const ids = await failedJobs(queue);
      assertEquals(
        ids.map((id) => id.replace(/~\w+$/, "~")),
        ["cancelled", "long", "removed~", "replaced~"],
      );
      assertEquals(failures.map(({ id }) => id).sort(), ids);
      // Their receipts stay.
      await shop.sweepAfter(73);
      isBroken = false;
      assertEquals(await queue.retryAll(), 4);
      await notes.are("cancelled long removed replaced");
      assertEquals(await shop.sold(), "cancelled long removed replaced");
    },
    faults: [
      [
        "if (answers[at]) return found(name, held.doubt);",
        "",
        "jobs",
        "doubts.ts",
      ],
      [", unfinishedId(subject)];", "];", "jobs", "identity.ts"],
    ],
  },

  "a cancelled step that has committed is complete once it has published": {
    async check(shop) {
      const notes = new Notes(shop.node);
      let count = 0;
      const sell = async (
        item: string,
        context: Effects & { readonly signal: AbortSignal },
      ): Promise<void> => {
        await context.once(shop.pool, (tx) => shop.sell(tx, item));
        count++;
        await eventually(() => context.signal.aborted);
        notes.add(context, item);
      };
      const queue = shop.node.use("queue", shop.parts.jobs<string>(PATIENT));
      queue.work(sell);
      const flow = shop.node.use(
        "flow",
        shop.parts.workflow(async (step) => {
          await Promise.all([
            step.do("own", (context) => sell("step", context)),
            step.call("child", queue, "job"),
          ]);
          await step.sleep("rest", 1e9);
        }, PATIENT),
      );
      const id = await flow.start();
      await eventually(() => count === 2);
      await flow.cancel(id);
      await assertRejects(() => flow.result(id));
      const { steps = [] } = await flow.get(id) ?? {};
      assertEquals(steps.slice(0, 2).map(({ state }) => state), [
        "done",
        "done",
      ]);
      await notes.are("job step");
    },
  },

  "retryAll skips the unfinished job of a run that has compensated": {
    async check(shop) {
      const queue = shop.node.use(
        "queue",
        shop.parts.jobs<string>({ ...PATIENT, ...NO_RETRY }),
      );
      queue.work(async (item, { once }) => {
        await once(shop.pool, (tx) => shop.sell(tx, item));
        throw new Error("broken");
      });
      const flow = shop.node.use(
        "flow",
        shop.parts.workflow(async (step) => {
          try {
            await step.call("charge", queue, "charge");
          } finally {
            await step.shielded.do(
              "refund",
              () => shop.sell(shop.pool, "refund"),
            );
          }
        }, PATIENT),
      );
      const id = await flow.start();
      await until(async () => (await queue.stats()).delayed === 1);
      await flow.cancel(id);
      await assertRejects(() => flow.result(id));
      await resolved(shop);
      const [job = ""] = await failedJobs(queue);
      assertStringIncludes((await queue.get(job))?.error ?? "", UNFINISHED);
      assertEquals(
        [await queue.retryAll(), await queue.retry(job)],
        [0, false],
      );
      assertEquals((await flow.get(id))?.state, "cancelled");
      assertEquals(await shop.sold(), "charge refund");
    },
  },

  "a message that is skipped after its commit publishes, or becomes a dead letter":
    {
      async check(shop) {
        const notes = new Notes(shop.node);
        const sales = shop.node.use("sales", shop.parts.topic<string>(TOPIC));
        const consumer = sales.consumer("sell");
        const failures = failuresOf(shop.node);
        let [isBroken, count] = [true, 0];
        const moved = shop.gate();
        sales.consume("sell", async (item, context) => {
          if (item !== "uncommitted") {
            await context.once(shop.pool, (tx) => shop.sell(tx, item));
          }
          count++;
          if (item === "quick") await moved.passed;
          else if (item === "slow") {
            await eventually(() => context.signal.aborted);
          } else if (isBroken) throw new Error("broken");
          notes.add(context, item);
        }, NO_RETRY);
        const items = ["broken", "quick", "slow", "uncommitted"];
        await sales.publishMany(items.map((data) => ({ data })));
        await eventually(async () =>
          count === 4 && (await sales.stats()).consumers[0]?.retrying === 2
        );
        await consumer.seek("end");
        moved.open();
        await notes.are("quick slow");
        await resolved(shop);
        const dead = await Array.fromAsync(consumer.failed());
        assertEquals(dead.map(({ data }) => data), ["broken"]);
        assertStringIncludes(dead[0]?.error ?? "", UNFINISHED);
        assertEquals(failures.map(({ id }) => id), ["0"]);
        isBroken = false;
        await consumer.retry();
        await notes.are("broken quick slow");
        assertEquals(await shop.sold(), "broken quick slow");
      },
      faults: [
        [
          "dead?.set({ ...task, error: UNFINISHED });",
          "",
          "topic",
          "skipped.ts",
        ],
        ["post(items);", "{}", "topic", "skipped.ts"],
      ],
    },

  "a dead letter keeps its receipt through seeks that repeat only later messages":
    {
      async check(shop) {
        const { node, parts, pool } = shop;
        const notes = new Notes(node);
        const sales = node.use("sales", parts.topic<string>(TOPIC));
        let isDown = true;
        sales.consume("sell", async (item, context) => {
          await context.once(pool, async (tx) => {
            await shop.sell(tx, item);
            notes.add(context, item);
          });
          if (isDown && item !== "c") throw new PermanentError("down");
        });
        const consumer = sales.consumer("sell");
        await sales.publishMany([..."abc"].map((data) => ({ data })));
        for (
          const [position, sold] of [[1, "a b c"], [2, "a b b c c"]] as const
        ) {
          await until(async () => await shop.sold() === sold);
          await assertRejects(() => consumer.caughtUp());
          await consumer.seek(position, { repeat: true });
        }
        await notes.are("a b b c c c");
        isDown = false;
        assertEquals(await consumer.retry(), 2);
        await consumer.caughtUp();
        assertEquals(await shop.sold(), "a b b c c c");
      },
      faults: [["own === undefined", "true", "topic", "group.ts"]],
    },

  "a rebuild finds the receipt that a dead letter has kept through a seek": {
    async check(shop) {
      const notes = new Notes(shop.node);
      const sales = shop.node.use("sales", shop.parts.topic<string>(TOPIC));
      let isDown = true;
      sales.consume("sell", async (item, context) => {
        await context.once(shop.pool, async (tx) => {
          await shop.sell(tx, item);
          notes.add(context, `in-${item}`);
        });
        if (isDown) throw new PermanentError("down");
        notes.add(context, `out-${item}`);
      });
      const consumer = sales.consumer("sell");
      await sales.publish("a");
      await assertRejects(() => consumer.caughtUp());
      await consumer.seek(1, { repeat: true });
      isDown = false;
      await rebuild(shop, sales);
      await consumer.caughtUp();
      await sales.publish("b");
      await until(async () => (await notes.journal.notes()).includes("in-b"));
      await notes.are("in-a in-b out-a out-b");
      assertEquals(await shop.sold(), "a b");
    },
    faults: [["past?.add(kept);", "{}", "topic", "consumers.ts"]],
  },

  "a dead letter of a rebuild stays muted through a seek that repeats only later messages":
    {
      async check(shop) {
        const notes = new Notes(shop.node);
        const sales = shop.node.use("sales", shop.parts.topic<string>(TOPIC));
        let isDown = false;
        sales.consume("sell", async (item, context) => {
          if (isDown && item === "a") throw new PermanentError("down");
          await context.once(shop.pool, async (tx) => {
            await shop.sell(tx, item);
            notes.add(context, `in-${item}`);
          });
          notes.add(context, `out-${item}`);
        });
        const consumer = sales.consumer("sell");
        await sales.publishMany([{ data: "a" }, { data: "b" }]);
        await consumer.caughtUp();
        isDown = true;
        await rebuild(shop, sales);
        await assertRejects(() => consumer.caughtUp());
        await consumer.seek(1, { repeat: true });
        isDown = false;
        assertEquals(await consumer.retry(), 1);
        await consumer.caughtUp();
        await sales.publish("c");
        await until(async () => (await notes.journal.notes()).includes("in-c"));
        await notes.are("in-a in-b in-b in-c out-a out-b out-b out-c");
        assertEquals([await shop.sold(), await pastRows(shop)], ["a b b c", 0]);
      },
      faults: [[
        "past?.keepBefore(position);",
        "past?.delete();",
        "topic",
        "consumers.ts",
      ]],
    },

  "a batch that has published only inside once is finished, even if a seek skips half of it":
    {
      async check(shop) {
        const notes = new Notes(shop.node);
        const sales = shop.node.use("sales", shop.parts.topic<string>(TOPIC));
        const moved = shop.gate();
        let count = 0;
        await sales.publishMany([{ data: "a" }, { data: "b" }]);
        sales.consumeBatches("sell", async (_, context) => {
          await context.once(shop.pool, async (tx, unseen) => {
            for (const { data } of unseen) {
              await shop.sell(tx, data);
              notes.add(context, data);
            }
          });
          count++;
          await moved.passed;
        });
        const consumer = sales.consumer("sell");
        await eventually(() => count === 1);
        await consumer.seek(1);
        moved.open();
        await resolved(shop);
        assertEquals(await Array.fromAsync(consumer.failed()), []);
        await consumer.caughtUp();
        await notes.are("a b");
        assertEquals(await shop.sold(), "a b");
      },
      faults: [[
        "if (items.length === 0) continue;",
        "",
        "topic",
        "skipped.ts",
      ]],
    },

  "in a muted transaction, no function adds a row": {
    async check({ pool, schema, name }) {
      const rows = [{ id: "a", bytes: "", options: {} }];
      const encoded = JSON.stringify({ cluster: name, queue: "none", rows });
      const client = await pool.connect();
      try {
        await client.query("begin");
        for (const [muted, count] of [["on", 0], ["", 4]] as const) {
          await client.query(`set local devts.muted = '${muted}';
            select ${schema}.add_job('${name}', 'none', '1'), ${schema}.add_group_job('${name}', 'none', 'a', '1'),
              ${schema}.publish('${name}', 'none', '1'), ${schema}.add_encoded('${encoded}')`);
          const added = `select from ${schema}.outbox where queue = 'none'`;
          assertEquals((await client.query(added)).rowCount, count);
        }
      } finally {
        client.release(true);
      }
    },
  },

  "a rebuild publishes nothing twice, and misses nothing": {
    async check(shop) {
      const notes = new Notes(shop.node);
      const mails = shop.node.use(
        "mails",
        shop.parts.jobs<string>({ ...PATIENT, fair: true }),
      );
      const sales = shop.node.use("sales", shop.parts.topic<string>(TOPIC));
      let isBroken = true;
      const add =
        `select ${shop.schema}.add_group_job('${shop.name}', 'mails', $1, to_jsonb($1::text))`;
      sales.consumeBatches("sell", async (all, context) => {
        const breaks = (item: string): boolean =>
          isBroken && all.some(({ data }) => data === item);
        if (breaks("early")) throw new Error("before the commit");
        await context.once(shop.pool, async (tx, unseen) => {
          for (const { data } of unseen) {
            await shop.sell(tx, data);
            await tx.query(add, [data]);
            notes.add(context, `in-${data}`);
          }
        });
        if (breaks("late")) throw new Error("after the commit");
        if (breaks("dead")) throw new PermanentError("after the commit");
        for (const { data } of all) notes.add(context, `out-${data}`);
      }, NO_RETRY);
      const items = ["a", "early", "b", "late", "dead", "c"];
      await sales.publishMany(items.map((data) => ({ data })));
      await notes.are("in-a in-b in-c in-late in-dead out-a out-b out-c");
      await eventually(async () => {
        const [{ retrying, failed } = {}] = (await sales.stats()).consumers;
        return retrying === 2 && failed === 1;
      });
      for (const next of ["d", "e"]) {
        items.push(next);
        await rebuild(shop, sales, () => {
          isBroken = false;
          return sales.publish(next);
        });
        await sales.consumer("sell").caughtUp();
        for (const note of [`in-${next}`, `out-${next}`]) {
          await until(async () => (await notes.journal.notes()).includes(note));
        }
        assertEquals(await shop.sold(), items.toSorted().join(" "));
        await notes.are(items.map((one) => `in-${one} out-${one}`).join(" "));
        const added = await Array.fromAsync(
          mails.list("waiting"),
          (one) => one.data,
        );
        assertEquals(added.sort(), items.toSorted());
      }
      assertEquals(await pastRows(shop), 0);
    },
    faults: [
      ["if a ? 'muted' then", "if false then"],
      [
        '=== "published" ? undefined : all;',
        '=== "published" ? all : all;',
        "topic",
        "effects.ts",
      ],
      [
        "(await this.find(earlier)).includes(true)",
        "false",
        "topic",
        "receipts.ts",
      ],
      [
        "!== verdict) size = count;",
        "!== verdict) break;",
        "topic",
        "lanes.ts",
      ],
    ],
  },

  "a backup has the past of a consumer": {
    async check(shop) {
      let isPaused = false;
      const setUp = (node: Node) => {
        const notes = new Notes(node);
        const sales = node.use("sales", shop.parts.topic<string>(TOPIC));
        const work = (): AsyncDisposable =>
          sales.consume("sell", (item, context) => notes.add(context, item));
        return { notes, sales, worker: isPaused ? null : work(), work };
      };
      const { notes, sales, worker } = setUp(shop.node);
      await sales.publish("old");
      await notes.are("old");
      await worker?.[Symbol.asyncDispose]();
      isPaused = true;
      await rebuild(shop, sales, () => sales.publish("new"));
      assertEquals(await pastRows(shop), 1);
      await using stack = new AsyncDisposableStack();
      const moved = await restored(stack, shop.node, shop.name, setUp);
      moved.work();
      await moved.sales.consumer("sell").caughtUp();
      await moved.notes.are("old new");
    },
  },

  "a rebuild is refused while a handler hangs, and its consumer stays paused": {
    async check(shop) {
      const sales = shop.node.use("sales", shop.parts.topic<string>(TOPIC));
      const resumed = shop.gate();
      let count = 0;
      sales.consume("sell", async (item) => {
        count++;
        await resumed.passed;
        await shop.sell(shop.pool, item);
      });
      await sales.publish("a");
      await eventually(() => count === 1);
      // It commits all the same.
      await assertRejects(() => rebuild(shop, sales), Error, "not stopped");
      resumed.open();
      await eventually(async () => await shop.sold() === "a");
      await assertRejects(
        () => sales.consumer("sell").seek("end"),
        RangeError,
        "waits for the commit of a rebuild",
      );
      await rebuild(shop, sales);
      await sales.consumer("sell").caughtUp();
      assertEquals([await shop.sold(), count], ["a", 2]);
    },
    faults: [[
      "await this.#handlersStopped(what);",
      "",
      "topic",
      "consumer_control.ts",
    ]],
  },

  "only its owner lets a receipt go, also that of a removed consumer": {
    async check(shop) {
      const { node, parts, pool, schema } = shop;
      await shop.sql(`delete from ${schema}.effects`);
      const sales = node.use("sales", parts.topic<string>(TOPIC));
      const consume = (name: string): AsyncDisposable =>
        sales.consume(name, async (_, { once }) => {
          await once(pool, () => {});
          throw new PermanentError("open");
        });
      {
        await using _resting = consume("resting");
        await using _removed = consume("removed");
        await sales.publish("a");
        await eventually(async () =>
          (await sales.stats()).consumers.filter((one) => one.failed).length ===
          2
        );
      }
      // Of a queue that no node has.
      await shop.sql(
        `insert into ${schema}.effects select gen_random_uuid(), hour, 1, '' from ${schema}.effects limit 1`,
      );
      assertEquals(await shop.sweepAfter(400 * 24), 3);
      await sales.consumer("removed").remove();
      assertEquals(await shop.sweepAfter(73), 2);
    },
    faults: [
      [
        "this.#features.get(feature);",
        "this.#features.get(feature) ?? (() => Promise.resolve([]));",
        "postgres",
        "sweeper.ts",
      ],
      ["subjects.map(() => false)", "null", "topic", "receipts.ts"],
    ],
  },
};

async function pastRows({ schema, name, server }: Shop): Promise<number> {
  return (await sql(
    server.url,
    `select from ${schema}.rows join ${schema}.keys using (id) where starts_with(feature, '${name}/') and slot like 'dpast/%'`,
  )).length;
}

/** Hides the rows of the outbox table from all pumps, but not from a backup, until the result is disposed. */
async function stopPumps(shop: Shop): Promise<AsyncDisposable> {
  const [take, later] = ["take_outbox", "take_later"];
  await shop.sql(
    `alter function ${shop.schema}.${take} rename to ${later};
    create function ${shop.schema}.${take}(a jsonb) returns json language sql as 'select ''[]''::json'`,
  );
  return {
    async [Symbol.asyncDispose]() {
      await shop.sql(
        `drop function ${shop.schema}.${take}; alter function ${shop.schema}.${later} rename to ${take}`,
      );
    },
  };
}

const FOLDERS = { jobs: "jobs", topic: "topics", workflow: "workflows" };

/** Returns the step in which the check of a rule must find a fault. */
function stepOf(
  server: Postgres,
  rule: Rule,
  [code, fault, part, file]: Fault,
): Test {
  const name = `  finds a fault in: ${code}`;
  const finds = (parts: Parts, schema?: string) =>
    assertRejects(() => check(server, rule, parts, schema), AssertionError);
  if (part === undefined || file === undefined) {
    const pieces = migrationSql("planted").split(code);
    if (pieces.length < 2) throw new Error(`The schema lacks ${code}`);
    return faultTest(name, async () => {
      await sql(
        server.url,
        `drop schema if exists planted cascade; ${pieces.join(fault)}`,
      );
      await finds(REAL, "planted");
    });
  }
  const only = part === "postgres"
    ? ["postgres/"]
    : [`${FOLDERS[part]}/`, "work/"];
  return mutantTest(
    name,
    { code, fault, file, folder: "devts/", only },
    [part === "postgres" ? "postgres/mod.ts" : `${part}.ts`],
    (mutant) => finds({ ...REAL, [part]: mutant[part] }),
  );
}

async function check(
  server: Postgres,
  rule: Rule,
  parts: Parts = REAL,
  schema = "devts",
): Promise<void> {
  await using shop = new Shop(parts, server, server.url, schema);
  await rule.check(await shop.start());
}

Deno.test({
  name: "what a handler with once publishes",
  ignore: !POSTGRES_BIN,
  async fn(test) {
    await using server = await Postgres.start();
    for (const [name, rule] of Object.entries(RULES)) {
      await test.step(name, () => check(server, rule));
      if (name === SHOWN) {
        const parts = { ...REAL, jobs: tinyJobs };
        await test.step("also in a long queue", () =>
          check(server, rule, parts));
      }
      for (const fault of rule.faults ?? []) {
        await test.step(stepOf(server, rule, fault));
      }
    }
  },
});

Deno.test("on PGlite, a test clock that repeats all work delivers each item once", async () => {
  await using db = new PGlite();
  using clock = testClock({ repeat: true });
  await using node = createNode({
    cluster: "shop",
    storage: REAL.postgres(db),
    transport: memory(),
    logLevel: "none",
  });
  const notes = new Notes(node);
  const { submit } = sources(node, REAL, async (item, effects) => {
    await effects.once(db, () => notes.add(effects, `in-${item}`));
    notes.add(effects, `out-${item}`);
  });
  await node.start();
  await submit();
  await clock.advance(0);
  assertEquals(
    (await notes.journal.notes()).toSorted().join(" "),
    "in-job in-message in-step out-job out-message out-step",
  );
});
