import { assertEquals, assertStrictEquals } from "@std/assert";
import { known, node, objectsOf, Page, type PageView } from "./_page.ts";

const SILENT = {
  links: [],
  queues: ["mails", "films"].map((name) => ({
    name,
    counts: null,
    stats: null,
    failed: [],
  })),
  topics: [{
    name: "orders",
    hasServer: true,
    stats: null,
    outboxProblem: null,
  }],
  workflows: [{ name: "checkout", hasServer: true, health: null }],
};
const BOB = { id: "bob", member: "failed", isSilent: false, view: null };
const lost = [{ id: "bob", why: "refused" }];

/** Returns each outage up to the number of its consequences, and the other problems. */
async function shown(view: PageView): Promise<readonly (readonly string[])[]> {
  const page = new Page();
  await page.keep(view);
  return [
    page.list("outages").map((text) =>
      text.replace(/(consequences?) .*/, "$1").replaceAll(" ,", ",")
    ),
    page.list("problems"),
  ];
}

Deno.test("a database that is down is one problem, with its cause", async () => {
  const down = {
    profile: { host: "", pid: 0, role: "worker" },
    isDatabaseDown: true,
    databaseError: "connect ECONNREFUSED",
    outageTime: 25_000,
  } as const;
  assertEquals(
    await shown({ ...SILENT, nodes: [node("ada", down), node("bob", down)] }),
    [
      ["No server can use the database, for 25 s now connect ECONNREFUSED 4 consequences"],
      [],
    ],
  );
  const objects = [objectsOf("rooms", { isFrozen: true, partitions: 1 })];
  const bob = node("bob", { profile: down.profile, objects });
  assertEquals(await shown({ ...SILENT, nodes: [node("ada", down), bob] }), [
    ["ada cannot use the database, for 25 s now connect ECONNREFUSED 4 consequences"],
    ["rooms : frozen by a move or an unfinished restore, so calls are refused"],
  ]);
});

Deno.test("nodes that have lost each other with the database are among its consequences", async () => {
  const after = (goneFor: number): PageView => ({
    links: [],
    nodes: [
      node("ada", { lost, isDatabaseDown: true, outageTime: 20_000 }),
      BOB,
    ],
    known: [
      known("ada", { role: "web" }),
      known("bob", { role: "worker", goneFor }),
    ],
  });
  const database =
    "ada cannot use the database, for 20 s now The last warnings have the cause.";
  assertEquals(await shown(after(15_000)), [[`${database} 1 consequence`], []]);
  assertEquals((await shown(after(50_000)))[0]?.length, 2);
});

Deno.test("objects have no owner only if all nodes say so", async () => {
  const objects = [objectsOf("rooms", { owned: 0, waiting: 2 })];
  const nodes = [node("ada", { objects })];
  assertEquals(await shown({ links: [], nodes }), [
    [],
    ["rooms has no owner, and 2 waiting calls"],
  ]);
  nodes.push({ ...BOB, member: "alive" });
  assertEquals(await shown({ links: [], nodes }), [[], ["No problems."]]);
});

Deno.test("a server without inspect() is no outage, even if no node sends a view", async () => {
  const nodes = [{ ...BOB, member: "alive" }];
  assertEquals(await shown({ links: [], nodes }), [[], ["No problems."]]);
});

Deno.test("a web tier without workers is one problem, also if they have crashed", async () => {
  const web = known("ada", { role: "web" });
  const view = {
    ...SILENT,
    nodes: [node("ada", { lost }), BOB],
    known: [web, known("bob", { role: "worker", goneFor: 7_000 })],
  };
  assertEquals(await shown(view), [
    ["No worker is running The last one, bob, failed 7 s ago. Web nodes own no keys, so calls, jobs, messages and runs wait. Start a server without callOnly. 5 consequences"],
    [],
  ]);
  // A node whose role is not known yet may be a worker.
  const nodes = [node("ada", {}), node("old", {})];
  assertEquals(await shown({ links: [], nodes, known: [web] }), [
    [],
    ["No problems."],
  ]);
});

Deno.test("a server that has failed is one problem, but does not explain what goes wrong much later", async () => {
  const after = (goneFor: number, missingVoters = 0): PageView => ({
    links: [],
    nodes: [
      node("ada", {
        lost,
        missingVoters,
        uptime: 3_600_000,
        objects: [objectsOf("rooms", { ownerless: 3 })],
      }),
      BOB,
    ],
    known: [known("bob", { goneFor })],
  });
  assertEquals(await shown(after(3_000)), [
    ["bob failed 3 s ago refused. Calls wait. 2 consequences"],
    [],
  ]);
  assertEquals(await shown(after(600_000)), [
    [],
    [
      "rooms , 3 of 8 partitions: no owner answers ada , so calls wait",
      "bob failed 10 min ago : refused.",
    ],
  ]);
  // It does while the cluster lacks its vote.
  assertEquals(await shown(after(600_000, 1)), [
    ["bob failed 10 min ago refused. Calls wait. 3 consequences"],
    [],
  ]);
});

Deno.test("a server that has been replaced is no problem, and neither are the packets that were on their way to it", async () => {
  const why = 'node "bob" was dialled, but node "cyd" answered';
  const after = (address: string, uptime: number, count = 0): PageView => ({
    links: [],
    nodes: [
      node("ada", {
        lost: [{ id: "bob", why }],
        counters: { undelivered: count },
      }),
      BOB,
      node("cyd", { uptime }),
    ],
    known: [
      known("bob", { address: "h:1", goneFor: 5_000 }),
      known("cyd", { address }),
    ],
  });
  for (const [address, uptime] of [["h:1", 60_000], ["h:2", 3_000]] as const) {
    const page = new Page();
    for (const count of [0, 3]) await page.show(after(address, uptime, count));
    assertEquals(
      [page.list("outages"), page.list("problems")],
      [[], ["No problems."]],
    );
  }
  // Bob had replaced Dan.
  const twice = after("h:2", 3_000);
  assertEquals(
    await shown({
      links: [],
      nodes: [...twice.nodes, { ...BOB, id: "dan" }],
      known: [
        known("bob", { goneFor: 5_000, joinedFor: 28_000 }),
        known("dan", { goneFor: 30_000 }),
      ],
    }),
    [[], ["No problems."]],
  );
  // An old server is no successor, and one new server does not replace two.
  assertEquals((await shown(after("h:2", 60_000)))[0]?.length, 1);
  const { nodes, known: all = [] } = after("h:1", 3_000);
  assertEquals(
    await shown({
      links: [],
      nodes: [...nodes, { ...BOB, id: "dan" }],
      known: [...all, known("dan", { goneFor: 5_000 })],
    }),
    [["dan failed 5 s ago The other nodes continue. 1 consequence"], []],
  );
});

Deno.test("lost events show also after a replacement, unless only devts uses events", async () => {
  for (
    const [facts, text] of [
      [{}, "ada in the last minute: 3 events dropped"],
      [{
        hasOnlyBuiltIn: true,
      }, "No problems."],
    ] as const
  ) {
    const page = new Page();
    for (const dropped of [0, 3]) {
      await page.show({
        links: [],
        nodes: [
          node("ada", { ...facts, lost, counters: { dropped } }),
          BOB,
          node("cyd", { uptime: 3_000 }),
        ],
        known: [known("bob", { goneFor: 5_000 })],
      });
    }
    assertEquals([page.list("outages"), page.list("problems")], [[], [text]]);
  }
});

Deno.test("a handoff is no problem unless it lasts", async () => {
  const page = new Page();
  const isQuiet: boolean[] = [];
  for (const ownerless of [0, 3, 3, 0, 1, 2, 3, 3, 3, 3]) {
    const objects = [objectsOf("rooms", { ownerless })];
    await page.show({ links: [], nodes: [node("ada", { objects })] });
    isQuiet.push(page.text("problems") === "No problems.");
  }
  assertEquals(isQuiet.indexOf(false), 9);
});

Deno.test("a handoff in the first view is no problem either", async () => {
  const page = new Page();
  const texts: string[] = [];
  for (const ownerless of [3, 0]) {
    const objects = [objectsOf("rooms", { ownerless })];
    await page.show({ links: [], nodes: [node("ada", { objects })] });
    texts.push(page.text("problems"));
  }
  assertEquals(texts, ["Checking for problems…", "No problems."]);
});

Deno.test("the first list of problems says that it may be incomplete", async () => {
  const page = new Page();
  const view = { ...SILENT, nodes: [node("ada", {})], unused: ["old data"] };
  await page.show(view);
  assertEquals(page.texts("h2")[0], "Problems checking for more…");
  await page.keep(view);
  assertEquals(page.texts("h2")[0], "Problems");
});

Deno.test("the list of consequences is the same element in each view, so that it stays unfolded", async () => {
  const page = new Page();
  const view = { ...SILENT, nodes: [node("ada", { isDatabaseDown: true })] };
  await page.show(view);
  const [list] = page.all("#outages .problems");
  await page.show(view);
  assertStrictEquals(page.all("#outages .problems")[0], list);
  await page.show({ links: [], nodes: [node("ada", {})] });
  assertEquals(page.list("outages"), []);
});
