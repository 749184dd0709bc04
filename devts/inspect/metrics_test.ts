/** The metrics of jobs and storage, and the alert rules on them. */
import { createNode } from "@devts/devts";
import { jobs } from "@devts/devts/jobs";
import { topic } from "@devts/devts/topics";
import { type Step, workflow } from "@devts/devts/workflows";
import { databaseStorage } from "@devts/node/internal";
import { KeyedObject, objects } from "@devts/node/objects";
import { memoryStorage, type Storage } from "@devts/node/storage";
import { systemClock } from "@devts/routing/clock";
import { assert, assertEquals } from "@std/assert";
import { fileURLToPath } from "node:url";
import { MemoryDatabase } from "../../node/database/_memory.ts";
import { pass, passFor } from "../../node/tests/_support.ts";
import { joinedNodes, virtualWorld } from "../../node/tests/_world.ts";
import { LIMITS, rulesOf } from "../workflows/options.ts";
import { workflowWith } from "../workflows/workflow.ts";
import { metricsOf } from "./metrics.ts";
import { viewOf } from "./view.ts";
import { readerOf } from "./_reader.ts";

const RULES = new URL("../../docs/runbooks/alerts.yml", import.meta.url);

class Room extends KeyedObject {}

function storageOf(database: MemoryDatabase): Storage {
  return databaseStorage("database", (context) => database.connect(context));
}

/** Returns the values of the samples that start with a string. */
function valuesOf(metrics: string, start: string): number[] {
  return metrics.split("\n").filter((line) => line.startsWith(start))
    .map((line) => Number(line.split(" ").at(-1)));
}

/** Runs promtool. Returns its complaints, or `null` if it is not installed. */
async function promtool(args: string[], input = ""): Promise<string | null> {
  try {
    const child = new Deno.Command("promtool", {
      args,
      stdin: "piped",
      stdout: "piped",
      stderr: "piped",
    }).spawn();
    await new Blob([input]).stream().pipeTo(child.stdin);
    const { success, stdout, stderr } = await child.output();
    return success ? "" : await new Blob([stdout, stderr]).text();
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return null;
    throw error;
  }
}

Deno.test("the metrics of three servers count each job once, and show a missing server", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const voters = ["a", "b", "c"];
  const nodes = await joinedNodes(world, voters);
  const queues = nodes.map((node) =>
    node.use(
      "mails",
      jobs<string>({
        voters,
        storage: memoryStorage(),
        attempts: 2,
        backoff: 1,
      }),
    )
  );
  const [mails] = queues;
  assert(mails);
  const scrape = async (): Promise<string> =>
    (await passFor(clock, Promise.all(nodes.map(metricsOf)))).join("");
  const work = mails.work((to) => {
    if (to === "bad") throw new Error("no such address");
  });
  const ids = await passFor(
    clock,
    mails.addMany([{ data: "bad" }, { data: "good" }]),
  );
  await passFor(clock, Promise.allSettled(ids.map((id) => mails.result(id))));
  await passFor(clock, Promise.resolve(work[Symbol.asyncDispose]()));
  await passFor(
    clock,
    mails.addMany([{ data: "" }, { data: "", id: "never" }]),
  );
  await passFor(clock, mails.cancel("never"));
  await pass(clock, 5_000);

  const metrics = await scrape();
  // ready, delayed, running, done, failed, cancelled
  assertEquals(valuesOf(metrics, "devts_jobs{"), [1, 0, 0, 1, 1, 1]);
  const waits = valuesOf(metrics, "devts_jobs_oldest_wait_seconds{");
  assertEquals(waits.map(Math.round), [5]);
  const retries = 'devts_job_attempts_total{queue="mails",outcome="retried"}';
  assertEquals(valuesOf(metrics, retries), [1, 0, 0]);
  const all = 'devts_job_duration_seconds_bucket{queue="mails",le="+Inf"}';
  assertEquals(valuesOf(metrics, all), [3, 0, 0]);
  assertEquals(valuesOf(metrics, "devts_under_replicated"), [0, 0, 0]);
  assertEquals(valuesOf(metrics, "devts_missing_voters"), [0, 0, 0]);

  const other = queues.findLastIndex(({ counters }) =>
    counters.ownedPartitions === 0
  );
  for (const node of nodes.splice(other, 1)) await passFor(clock, node.close());
  await pass(clock, 5_000);
  const later = await scrape();
  assertEquals(valuesOf(later, "devts_under_replicated").sort(), [0, 1]);
  assertEquals(valuesOf(later, "devts_missing_voters"), [1, 1]);
  const views = nodes.map((node) => viewOf(node));
  assertEquals(views.map(({ missingVoters }) => missingVoters), [1, 1]);
  assertEquals(views.map(({ objects }) => objects[0]?.underReplicated).sort(), [
    0,
    1,
  ]);
});

Deno.test("each server with replicas counts all failed, blocked and overdue runs, or says that it cannot", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const voters = ["a", "b", "c"];
  const nodes = voters.map((id) =>
    world.add(id, { wallClock: () => clock.now() }).node
  );
  let name = "charge";
  const run = async (step: Step, how: string): Promise<void> => {
    if (how === "fail") throw new Error("no");
    if (how === "block") await step.do(name, () => {});
    if (how === "hang") await step.do("hang", () => new Promise(() => {}));
    await step.sleep("rest", 20_000);
  };
  const options = { voters, idle: 1_000 };
  const rules = rulesOf(options, { ...LIMITS, maxExecuting: 1 });
  const flows = [];
  for (const node of nodes) {
    await passFor(clock, node.listen(`memory://${node.id}`));
    if (node.id !== "a") await passFor(clock, node.join("memory://a"));
    const storage = memoryStorage();
    flows.push(
      node.use(
        "orders",
        workflowWith<string, void>(run, { ...options, storage }, rules),
      ),
    );
  }
  const [orders] = flows;
  assert(orders);
  const start = (...inputs: string[]): Promise<unknown> =>
    passFor(
      clock,
      Promise.all(inputs.map((how, at) => orders.start(how, { id: how + at }))),
    );
  const read = async (metric: string): Promise<number[]> => {
    const all = await passFor(clock, Promise.all(nodes.map(metricsOf)));
    return valuesOf(all.join(""), `devts_workflow_${metric}`);
  };
  await start("fail", "fail", "block");
  await pass(clock, 1_000);
  name = "bill";
  await pass(clock, 30_000);
  // Each server executes one of these, which is not overdue however long it takes.
  await start(...Array.from({ length: 20 }, () => "hang"));
  await pass(clock, 90_000);
  assertEquals(await read("runs{"), [2, 1, 17, 2, 1, 17, 2, 1, 17]);
  assertEquals(await read("executing"), [1, 1, 1]);
  assert((await read("overdue_seconds")).every((time) => time > 89));
  const overdue = await passFor(clock, Array.fromAsync(orders.list("overdue")));
  assertEquals(overdue.length, 17);
  for (const node of nodes.splice(1)) await passFor(clock, node.close());
  await pass(clock, 10_000);
  assertEquals(await read("up"), [0]);
});

Deno.test("the metrics say whether the database answers", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const database = new MemoryDatabase(clock);
  const { node } = world.add("a");
  const rooms = node.use(
    "rooms",
    objects(Room, { storage: storageOf(database) }),
  );
  await passFor(clock, rooms.ready);
  const read = async (name: string): Promise<number | undefined> =>
    valuesOf(await metricsOf(node), `devts_database_${name}`)[0];
  assertEquals([await read("up"), await read("failed")], [1, 0]);
  database.cutOff.add("a");
  await pass(clock, 10_000);
  assertEquals([await read("up"), viewOf(node).isDatabaseDown], [0, true]);
  assert(Number(await read("outage_seconds")) > 5);
  assert(Number(await read("failed")) > 0);
  database.cutOff.clear();
  await pass(clock, 5_000);
  assertEquals([await read("up"), await read("outage")], [1, 0]);
});

/** Returns the response of `/metrics` of a node with a database, objects, a queue, a topic and a workflow. */
async function allMetrics(): Promise<string> {
  const database = new MemoryDatabase(systemClock());
  await using node = createNode({
    cluster: "test",
    logLevel: "none",
    storage: storageOf(database),
  });
  await node.use("rooms", objects(Room)).ready;
  await node.use("mails", jobs()).add(1);
  const sales = node.use("sales", topic());
  await Promise.all([sales.consume("index", () => {}).ready, sales.publish(1)]);
  await node.use("orders", workflow(() => {})).start();
  await node.emit("order");
  return await (await readerOf(node)("metrics")).text();
}

Deno.test("the alert rules name only metrics that exist", async () => {
  const metrics = await allMetrics();
  const names = (await Deno.readTextFile(RULES)).match(/devts_\w+/g) ?? [];
  assert(names.length > 0);
  assertEquals(
    names.filter((name) => !metrics.includes(`# TYPE ${name} `)),
    [],
  );
});

Deno.test({
  name: "promtool accepts the metrics and the alert rules",
  ignore: await promtool(["--version"]) === null,
  async fn() {
    assertEquals(await promtool(["check", "metrics"], await allMetrics()), "");
    assertEquals(await promtool(["check", "rules", fileURLToPath(RULES)]), "");
  },
});

/** Asserts the groups of alerts that fire after 11 minutes. Each series has a value for each minute. */
async function assertFiring(
  series: Record<string, string>,
  by: string,
  groups: readonly string[],
): Promise<void> {
  const test = {
    "interval": "1m",
    "input_series": Object.entries(series).map(([series, values]) => ({
      series,
      values,
    })),
    "promql_expr_test": [{
      "expr": `count by (${by}) (ALERTS{alertstate="firing"})`,
      "eval_time": "11m",
      "exp_samples": groups.map((group) => ({
        labels: `{${by}="${group}"}`,
        value: 1,
      })),
    }],
  };
  const file = await Deno.makeTempFile();
  try {
    const all = { "rule_files": [fileURLToPath(RULES)], "tests": [test] };
    await Deno.writeTextFile(file, JSON.stringify(all));
    assertEquals(await promtool(["test", "rules", file]), "");
  } finally {
    await Deno.remove(file);
  }
}

Deno.test({
  name: "an alert fires if all servers are down, and not during a deploy",
  ignore: await promtool(["--version"]) === null,
  fn: () =>
    assertFiring(
      {
        'devts_ready{job="web",instance="old"}': "1x4 0 stale",
        'devts_ready{job="web",instance="new"}': "_x6 0 1x20",
        'devts_ready{job="workers",instance="only"}': "1x4 stale",
      },
      "job",
      ["workers"],
    ),
});

Deno.test({
  name: "alerts fire for a damaged file and for labels that fail",
  ignore: await promtool(["--version"]) === null,
  fn: () =>
    assertFiring(
      {
        "devts_ready": "1x20",
        'devts_damaged_file{instance="sound"}': "0x20",
        'devts_damaged_file{file="shop.db"}': "_x8 1x12",
        'devts_label_errors_total{behaviour="orders"}': "0x8 1x12",
        'devts_blocked_searches_total{behaviour="orders"}': "0x20",
      },
      "alertname",
      ["DevtsFileDamaged", "DevtsLabelsFailing"],
    ),
});
