/** Tests of the script of the dashboard, without a browser. */
import { assertEquals, assertStringIncludes } from "@std/assert";
import { node, objectsOf, Page, type PageView } from "./_page.ts";

Deno.test("the dashboard shows the nodes of a cluster without problems", async () => {
  const page = new Page();
  const events = [{ name: "order", sent: 10, handlers: 2, similar: "" }];
  const states = [{ name: "cart", hash: "1", isStale: false }];
  const random = "0123456789abcdef0123456789abcdef";
  const nodes = [
    node("ada", { counters: { sent: 100 }, events, states }),
    node(random, { uptime: 7_200_000, states }),
    { id: "eve", member: "alive", isSilent: false, view: null },
  ];
  const links = [
    ...[[0, 1, "open", 0, 1.2], [1, 0, "open", 0, 70]],
    ...[[0, 2, "open", 0, 7]],
  ] as const;
  await page.show({ nodes, links });
  assertEquals(page.text("problems"), "No problems.");
  assertEquals(
    page.text("facts"),
    "nodes 3 connections 2 events/s – in send queues 0 B",
  );
  assertStringIncludes(page.text("nodes"), "ada this node ready 1 min – – 0");
  assertStringIncludes(page.text("nodes"), "01234567 ready 2 h");
  assertStringIncludes(
    page.text("nodes"),
    "eve alive – – – – 0 B does not use",
  );
  assertStringIncludes(page.text("states"), "cart 2 in sync");

  // The rates are those since the last view.
  const later = node("ada", {
    uptime: 62_000,
    counters: { sent: 150 },
    events: [{ name: "order", sent: 15, handlers: 2, similar: "" }],
  });
  await page.show({ nodes: [later], links: [] });
  assertStringIncludes(page.text("events"), "order 2.5 15 2 nodes");
  assertStringIncludes(page.text("facts"), "events/s 25");
});

Deno.test("the dashboard lists problems, the severe ones first", async () => {
  const page = new Page();
  const why = "cannot be dialled: Cannot connect to tcp://10.0.0.7:1: refused";
  const handler = (handlerErrors: number) => ({
    counters: { handlerErrors, unhandled: handlerErrors },
  });
  const states = (hash: string) => [{ name: "cart", hash, isStale: false }];
  const cluster = (errors: number): PageView => ({
    nodes: [
      node("ada", {
        ...handler(errors),
        lost: [{ id: "cyd", why }],
        events: [{ name: "ordr", sent: 4, handlers: 0, similar: "order" }],
        states: states("1"),
      }),
      node("bob", { ...handler(0), states: states("2") }),
      node("cyd", { lost: [{ id: "ada", why }] }),
      { id: "dan", member: "failed", isSilent: true, view: null },
    ],
    links: [[0, 1, "dropping", 2_097_152, 3], [2, 1, "congested", 0, 3]],
  });
  // Replicated state may differ for a moment.
  for (let errors = 0; errors < 4; errors++) await page.show(cluster(errors));
  assertEquals(page.list("problems"), [
    "ada and cyd have no connection : tcp://10.0.0.7:1: refused",
    "bob receives too slowly: 2 MB queued on 2 nodes, and further events are dropped",
    "No node handles the event ordr , which was sent 4 times by ada . Is it a misspelling of order ?",
    "The replicated state cart has 2 different versions",
    "ada in the last minute: 3 handler errors",
  ]);
  assertStringIncludes(page.text("nodes"), "dan failed");
  assertStringIncludes(page.text("nodes"), "does not answer in time");
});

Deno.test("the dashboard names a damaged file", async () => {
  const page = new Page();
  const damage = ["shop.db is damaged"];
  await page.keep({ nodes: [node("ada", { damage })], links: [] });
  assertEquals(page.list("problems"), ["On ada , shop.db is damaged"]);
});

Deno.test("the dashboard shows queues, failed jobs and the owners of objects", async () => {
  const page = new Page();
  // Old jobs are deleted as fast as new ones end.
  const counts = (ended: number) => ({
    waiting: 7,
    running: 2,
    done: 10,
    failed: 1,
    ended,
  });
  const stats = { delayed: 3, paused: true, oldestWait: 120_000 };
  const failed = [{ id: "order 7", error: "Error: no paper" }];
  const objects = [
    {
      name: "rooms",
      partitions: 128,
      owned: 90,
      ownerless: 3,
      blocked: 2,
      underReplicated: 5,
      isFrozen: true,
      objects: 12,
      waiting: 4,
      overdueAlarms: 0,
      alarmDelay: 0,
      largest: [["lobby", 2_048], ["cellar", 9]] as const,
    },
  ];
  const view = (ended: number): PageView => ({
    nodes: [node("ada", { objects, missingVoters: 1 })],
    links: [],
    queues: [
      { name: "mails", counts: counts(ended), stats, failed },
      { name: "films", counts: null, stats: null, failed: [] },
    ],
  });
  await page.show(view(10));
  await page.show(view(60));
  assertStringIncludes(page.text("queues"), "mails paused 50 4 2 1 10");
  assertStringIncludes(page.text("objects"), "rooms – 4 0 12");
  assertStringIncludes(
    page.at("queues/mails").text("facts"),
    "delayed 3 oldest wait 2 min",
  );
  // Actions are not allowed.
  assertEquals(page.all(".title button").length, 0);
  assertStringIncludes(page.at("objects/rooms").text("owners"), "ada 90 12");
  assertStringIncludes(page.text("largest"), "lobby 2 KB");
  await page.keep(view(60));
  assertEquals(page.at("").list("problems"), [
    "rooms , 3 of 128 partitions: no owner answers ada , so calls wait",
    "rooms , 2 of 128 partitions: ada does not reach a majority of the replicas, so calls wait",
    "rooms , 128 of 128 partitions: frozen by a move or an unfinished restore, so calls are refused",
    "The queue films does not answer",
    "ada cannot reach 1 voter, so the cluster tolerates fewer failures",
    "rooms , 5 of 128 partitions: fewer replicas than configured",
    "The queue mails has 1 failed job",
  ]);
});

Deno.test("the dashboard shows the jobs that wait in the outbox for a queue without a server", async () => {
  const page = new Page();
  const problem = 'the outbox has held 3 jobs of "<b>mials"';
  const outbox = { count: 3, isOrphaned: true, problem, oldestWait: 0 };
  const queues = [{
    name: "mials",
    counts: null,
    stats: null,
    failed: [],
    outbox,
  }];
  await page.show({ nodes: [node("ada", {})], links: [], queues });
  assertStringIncludes(
    page.text("queues"),
    "mials no server – – – – –",
  );
  assertEquals(page.list("problems"), [`T${problem.slice(1)}`]);
  assertStringIncludes(
    page.at("queues/mials").text("facts"),
    "in the outbox 3",
  );
});

Deno.test("the dashboard sums up equal warnings of several nodes", async () => {
  const page = new Page();
  const warnings = [{ level: "warn", message: "disk is full", age: 90_000 }];
  const newer = [
    { level: "warn", message: "disk is full", age: 5_000 },
    { level: "error", message: "no space", age: 172_800_000 },
  ];
  const nodes = [node("ada", { warnings }), node("bob", { warnings: newer })];
  await page.show({ nodes, links: [] });
  assertStringIncludes(
    page.text("warnings"),
    "5 s bob and 1 more disk is full 2 times 2 d bob no space",
  );
});

Deno.test("the dashboard shows the state of each link", async () => {
  const page = new Page();
  const lost = [{ id: "cyd", why: "refused" }];
  const nodes = [node("ada", { lost }), node("bob", {}), node("cyd", {})];
  const links = [
    ...[[0, 1, "open", 0, 2], [1, 0, "open", 0, 20]],
    ...[[1, 2, "open", 0, 2_000], [2, 1, "congested", 131_072, 2]],
  ] as const;
  await page.show({ nodes, links });
  assertEquals(page.texts("#links tbody tr"), [
    "1 ada 2 ms lost",
    "2 bob 20 ms 2,000 ms",
    "3 cyd congested",
  ]);
  assertEquals(
    page.all("#links :is(.is-failed, .is-blocked)").map(({ title }) => title),
    ["refused", "congested, 128 KB queued"],
  );
});

Deno.test("the dashboard shows a node that others have lost, also among 200", async () => {
  const page = new Page();
  const states = [{ name: "cart", hash: "1", isStale: true }];
  const lost = [{ id: "node-99", why: "refused" }];
  const nodes = Array.from(
    { length: 200 },
    (_, at) => node(`node-${at}`, at < 3 ? { lost, states } : {}),
  );
  await page.show({ nodes, links: [] });
  assertEquals(page.list("problems"), [
    "3 nodes have no connection to node-99 : refused",
  ]);
  assertStringIncludes(page.text("states"), "3 fetching");
  assertEquals(page.texts("#links .is-failed"), ["lost", "lost", "lost"]);
  assertEquals(page.all("#links tbody tr").length, 24);
});

Deno.test("the dashboard asks again after a failure, and less often in large clusters", async () => {
  const page = new Page();
  await page.fail(503);
  assertStringIncludes(page.text("status"), "status 503; retrying");
  assertEquals(page.pause, 1_000);
  const nodes = Array.from({ length: 100 }, (_, at) => node(`node-${at}`, {}));
  await page.show({ nodes, links: [] });
  assertEquals(page.pause, 1_000);
  await page.show({ nodes, links: [] });
  assertEquals(page.pause, 2_000);
  assertStringIncludes(page.texts("footer").join(), "Seen from ada");
});

Deno.test("the dashboard shows topics, and consumers that are behind", async () => {
  const page = new Page();
  const idle = {
    position: 0,
    lag: 0,
    oldestWait: 0,
    bytes: 0,
    retrying: 0,
    error: "",
    failed: 0,
  };
  const consumers = [
    { ...idle, name: "audit", lag: 900, oldestWait: 7_200_000, bytes: 600 },
    {
      ...idle,
      name: "billing",
      lag: 3,
      retrying: 1,
      error: "no card\n at x",
      failed: 2,
    },
    { ...idle, name: "index", lag: 1, oldestWait: 600_000 },
  ];
  const view = (end: number): PageView => ({
    nodes: [node("ada", {})],
    links: [],
    topics: [{
      name: "orders",
      stats: {
        start: 10,
        end,
        bytes: 700,
        maxAge: 86_400_000,
        maxBytes: 1_000,
        consumers,
      },
      hasServer: true,
      outboxProblem: null,
    }],
    canRetry: true,
  });
  await page.show(view(1_000));
  await page.show(view(1_010));
  assertStringIncludes(page.text("topics"), "orders 10 900 2 1,010");
  assertStringIncludes(
    page.at("topics/orders").text("facts"),
    "retained 1,000 size 700 B of 1000 B kept for 1 d",
  );
  assertStringIncludes(
    page.text("consumers"),
    "billing 3 0 s 1 2 no card",
  );
  assertEquals(page.at("topics/orders/billing").texts(".title button"), [
    "Retry all",
    "Discard all",
  ]);
  assertEquals(page.at("").list("problems"), [
    "The consumer audit of orders needs 60 % of maxBytes, and publishing fails at 100 %; start or add workers, or remove it",
    "The consumer billing of orders has 2 dead letters",
    "The consumer index of orders is 10 min behind; start or add workers, or remove it",
  ]);
});

Deno.test("the dashboard hides the panels of features that are not in use", async () => {
  const page = new Page();
  const shown = (): string[] =>
    [
      "trends",
      "queues",
      "topics",
      "workflows",
      "objects",
      "links",
      "events",
      "states",
      "warnings",
    ]
      .filter((name) => page.text(name) !== "");
  await page.show({ nodes: [node("ada", {})], links: [] });
  assertEquals(shown(), []);

  // A workflow consists of objects.
  await page.show({
    nodes: [node("ada", { objects: [objectsOf("orders")] })],
    links: [],
    workflows: [{ name: "orders", hasServer: true, health: null }],
  });
  assertEquals(shown(), ["workflows"]);

  const bob = node("bob", {
    events: [{ name: "order", sent: 1, handlers: 1, similar: "" }],
    states: [{ name: "cart", hash: "1", isStale: false }],
    warnings: [{ level: "warn", message: "disk is full", age: 0 }],
  });
  await page.show({ nodes: [node("ada", {}), bob], links: [] });
  assertEquals(shown(), ["links", "events", "states", "warnings"]);
});

Deno.test("the first screen names unused features, an old snapshot once, and the progress of relabelling", async () => {
  const page = new Page();
  const view = {
    oldSnapshot: "a backup holds a snapshot",
    objects: [objectsOf("orders")],
    totals: [{ name: "orders", unlabelledPartitions: 3 }],
  };
  await page.show({
    nodes: [node("ada", view), node("bob", view)],
    links: [],
    unused: ['no server uses "accounts"'],
  });
  assertEquals(page.list("problems"), [
    'No server uses "accounts"',
    "A backup holds a snapshot",
  ]);
  assertStringIncludes(
    page.text("objects"),
    "relabelling, 6 of 8 partitions left",
  );
});

Deno.test("the dashboard says so if its server hangs", async () => {
  const page = new Page();
  await page.show({ nodes: [node("ada", {})], links: [] });
  await page.hang();
  assertStringIncludes(page.text("status"), "does not answer: timed out");
});

Deno.test("the errors of a new server show in its first minute", async () => {
  const page = new Page();
  await page.show({ nodes: [node("ada", {})], links: [] });
  for (const handlerErrors of [0, 4]) {
    const bob = node("bob", { counters: { handlerErrors } });
    await page.show({ nodes: [node("ada", {}), bob], links: [] });
  }
  assertEquals(page.list("problems"), [
    "bob in the last minute: 4 handler errors",
  ]);
});
