/** A node with `callOnly` adds jobs, publishes and starts runs while no server runs. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import type { Middleware } from "@devts/node";
import { TimeoutError } from "@devts/node/objects";
import { eventually, Log } from "../../../node/tests/_support.ts";
import { backup } from "../../backup/mod.ts";
import { createNode } from "../../compose/create_node.ts";
import { jobs } from "../../jobs/mod.ts";
import { TestDatabase } from "../../postgres/_database.ts";
import { postgres } from "../../postgres/mod.ts";
import { topic } from "../../topics/mod.ts";
import { workflow } from "../../workflows/mod.ts";

/** Web servers and workers on one schema. */
class Site {
  /** The data of the jobs and the input of the steps that have run. */
  readonly jobs: string[] = [];
  readonly steps: string[] = [];
  readonly #database: TestDatabase;
  readonly #schema: string;

  constructor(database: TestDatabase) {
    this.#database = database;
    this.#schema = database.newSchema();
  }

  async start(tier: "web" | "worker", ...middleware: Middleware[]) {
    const storage = postgres(this.#database.source, {
      schema: this.#schema,
      callOnly: tier === "web",
    });
    const logger = new Log();
    const node = createNode({ cluster: "shop", storage, logger, middleware });
    const mails = node.use("mails", jobs<string>());
    const visits = node.use("visits", topic<string>());
    const orders = node.use(
      "orders",
      workflow((step, input: string) =>
        step.do("ship", () => void this.steps.push(input))
      ),
    );
    await node.start({ listen: "tcp://127.0.0.1:0" });
    if (tier === "worker") mails.work((data) => void this.jobs.push(data));
    return {
      ...{ node, mails, visits, orders },
      messages: () =>
        Array.fromAsync(visits.read({ follow: false }), ({ data }) => data),
      [Symbol.asyncDispose]: () => node.close(),
    };
  }
}

Deno.test("a node with callOnly, while no server runs", async (test) => {
  await using database = await TestDatabase.start();

  await test.step("keeps the order and the ids of what it leaves in the outbox", async () => {
    const site = new Site(database);
    await using web = await site.start("web");
    const { mails, visits, orders } = web;
    await mails.add("1", { id: "first", key: "ada" });
    await mails.add("again", { id: "first", key: "ada" });
    await mails.addMany(["2", "3"].map((data) => ({ data, key: "ada" })));
    assertEquals(await visits.publish("1"), -1);
    assertEquals(await visits.publishMany([{ data: "2" }]), [-1]);
    for (const input of ["1", "again"]) await orders.start(input, { id: "a" });

    await using _worker = await site.start("worker");
    await web.mails.counts();
    await mails.result(await mails.add("4", { key: "ada" }));
    await orders.result("a");
    await eventually(async () => (await web.messages()).length === 2);
    assertEquals(await visits.publish("3"), 2);
    assertEquals(site.jobs, ["1", "2", "3", "4"]);
    assertEquals(await web.messages(), ["1", "2", "3"]);
    assertEquals(site.steps, ["1"]);
  });

  await test.step("refuses a message with `expect`, and takes those beside it", async () => {
    const site = new Site(database);
    await using web = await site.start("web");
    const { visits } = web;
    await Promise.all([
      visits.publish("before"),
      assertRejects(
        () => visits.publish("checked", { expect: 0 }),
        TimeoutError,
        "without `callOnly`",
      ),
      visits.publish("after"),
    ]);
    await using worker = await site.start("worker");
    assertEquals(await worker.messages(), ["before", "after"]);
  });

  await test.step("accepts nothing after a freeze, as the data has moved", async () => {
    await using stack = new AsyncDisposableStack();
    const folder = await Deno.makeTempDir();
    stack.defer(() => Deno.remove(folder, { recursive: true }));
    const site = new Site(database);
    await using worker = await site.start("worker");
    await using web = await site.start("web");
    const write = (): Promise<unknown>[] =>
      [web.mails.add("1"), web.visits.publish("1"), web.orders.start("1")]
        .map((call) => call.then(() => "accepted", () => "refused"));
    await backup(worker.node, `${folder}/shop.devts`, { freeze: true });
    const waiting = write();
    await worker.node.close();
    await eventually(() => web.node.members.size === 0);
    const later = write();
    await web.node.drain({ timeout: 1_000 });
    const ends = await Promise.all([...waiting, ...later]);
    assertEquals(new Set(ends), new Set(["refused"]));
  });

  await test.step("takes once what the last server has committed, and not answered", async () => {
    const site = new Site(database);
    await using first = await site.start("worker");
    let isDeaf = false;
    await using web = await site.start("web", {
      handle: ({ name }, next) =>
        isDeaf && name.endsWith("/r") ? undefined : next(),
    });
    isDeaf = true;
    const all = Promise.all([
      web.mails.add("1"),
      web.visits.publish("1"),
      web.orders.start("1"),
    ]);
    await eventually(async () =>
      (await first.mails.counts()).done === 1 &&
      (await first.messages()).length === 1 &&
      first.orders.counters.doneRuns === 1
    );
    await first.node.close();
    const [job, position, run] = await all;
    assertEquals(position, -1);
    isDeaf = false;
    await web.visits.publish("2");

    await using next = await site.start("worker");
    await next.mails.result(job);
    await next.mails.result(await next.mails.add("2"));
    assert(await next.orders.get(run));
    assertEquals(await Array.fromAsync(next.orders.list("running")), []);
    assertEquals(await next.messages(), ["1", "2"]);
    assertEquals([site.jobs, site.steps], [["1", "2"], ["1"]]);
  });
});
