import { assertEquals, assertStringIncludes } from "@std/assert";
import { known, node, objectsOf, Page } from "./_page.ts";
import { namesOf } from "../model/names.ts";
import type { KnownNode } from "../../profiles.ts";

const [A, B] = ["a".repeat(32), "b".repeat(32)];

/** Returns the names of nodes with the ids 000…, 111… and so on. */
function names(...nodes: Partial<KnownNode>[]): string[] {
  const all = nodes.map((one, at) => known(`${at}`.repeat(32), one));
  const found = namesOf(all);
  return all.map(({ id }) => found.get(id) ?? id);
}

Deno.test("a name has the role and the host, and without a web tier all are servers", () => {
  const worker = { role: "worker", host: "app-3" } as const;
  assertEquals(
    names(
      worker,
      { role: "web", host: "webb" },
      { role: "web", host: "web.1" },
    ),
    ["worker@app-3", "web@webb", "web.1"],
  );
  assertEquals(names(worker), ["server@app-3"]);
  assertEquals(names({ ...worker, id: "ada" }), ["ada"]);
});

Deno.test("a node without a host is named by its address, or else by its id", () => {
  assertEquals(
    names({ address: "10.0.0.7:7000" }, {}, { role: "web" }),
    ["node@10.0.0.7:7000", "node 11111111", "web 22222222"],
  );
});

Deno.test("processes on one host have different names", () => {
  const one = { role: "server", host: "h", pid: 7 } as const;
  assertEquals(names(one, { ...one, pid: 8 }), ["server@h[7]", "server@h[8]"]);
  assertEquals(names(one, one), ["server@h[000000]", "server@h[111111]"]);
  assertEquals(
    names({ ...one, goneFor: 5 }, { ...one, pid: 8 }),
    ["server@h[7]", "server@h"],
  );
});

Deno.test("the dashboard uses names in tables, links and messages, and has the id in a tooltip", async () => {
  const page = new Page();
  const job = "c".repeat(32);
  const message = `the link to node "${B}" broke in the job "${job}"`;
  const view = {
    objects: [objectsOf("rooms")],
    warnings: [{ level: "warn", message, age: 0 }],
  };
  const counts = {
    position: 0,
    lag: 1,
    oldestWait: 0,
    bytes: 0,
    retrying: 1,
    failed: 0,
  };
  const consumers = [{
    name: "audit",
    ...counts,
    error: `no answer of "${B}"`,
  }];
  await page.show({
    nodes: [node(A, view), node("ada", {})],
    links: [],
    topics: [{
      name: "sales",
      stats: { start: 0, end: 1, bytes: 0, maxAge: 1, maxBytes: 1, consumers },
      hasServer: true,
      outboxProblem: null,
    }],
    known: [
      known(A, { role: "server", host: "one" }),
      known(B, { role: "server", host: "two", goneFor: 5 }),
    ],
  });
  assertStringIncludes(page.at("objects/rooms").text("owners"), "server@one 4");
  assertStringIncludes(
    page.at("topics/sales").text("consumers"),
    "no answer of server@two",
  );
  assertStringIncludes(
    page.at("nodes").text("warnings"),
    `server@one the link to node server@two broke in the job "${job}"`,
  );
  assertStringIncludes(page.text("links"), "2 server@one");
  assertEquals(
    page.all("#nodes .id").map(({ title }) => title),
    ["ada", `server@one\n${A}`],
  );
});

Deno.test("commands are no nodes, and their end is no problem", async () => {
  const page = new Page();
  const lost = [{ id: "cli-00000002", why: "refused" }];
  await page.show({
    nodes: [
      node("cli-00000001", {}),
      node("ada", { lost }),
      node("bob", {}),
      { id: "cli-00000002", member: "failed", isSilent: false, view: null },
    ],
    links: [[0, 1, "open", 0, 1], [1, 2, "open", 0, 70]],
  });
  assertStringIncludes(page.text("facts"), "nodes 2 connections 1");
  assertEquals(page.all("#nodes .id").length, 2);
  assertEquals(page.texts("#links tbody tr"), ["1 ada 70 ms", "2 bob"]);
  assertEquals(page.list("problems"), ["No problems."]);
  assertEquals(page.list("outages"), []);
});
