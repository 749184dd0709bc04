import { assert, assertEquals, assertNotEquals } from "@std/assert";
import { makeAdvertisement } from "./advertisement.ts";
import { LinkStateDatabase } from "./database.ts";
import type { NodeId } from "../types.ts";

/**
 * Adds links that both nodes announce. The word of a node lists its neighbours: `a:
 * "bc"`.
 */
function chartOf(links: Readonly<Record<NodeId, string>>): LinkStateDatabase {
  const database = new LinkStateDatabase("a");
  for (const [id, others] of Object.entries(links)) {
    announce(database, id, others);
  }
  return database;
}

function announce(
  database: LinkStateDatabase,
  id: NodeId,
  others: string,
  sequence = 1,
  cost = 1,
): void {
  const costs = [...others].map((other): [NodeId, number] => [other, cost]);
  database.set(makeAdvertisement(id, { incarnation: 1, sequence }, costs), 0);
}

function waysOf(database: LinkStateDatabase, id: NodeId): [NodeId, number][] {
  return [...database.get(id)?.edges ?? []].map((
    [record, cost],
  ): [NodeId, number] => [record.id, cost]).sort();
}

Deno.test("LinkStateDatabase contains a link once both nodes announce it", () => {
  const database = chartOf({ a: "b", b: "" });
  assertEquals(waysOf(database, "a"), []);
  announce(database, "b", "a", 2);
  assertEquals(waysOf(database, "a"), [["b", 1]]);
  assertEquals(waysOf(database, "b"), [["a", 1]]);
});

Deno.test("LinkStateDatabase removes a link once one node no longer announces it", () => {
  const database = chartOf({ a: "bc", b: "ac", c: "ab" });
  announce(database, "b", "c", 2);
  assertEquals(waysOf(database, "a"), [["c", 1]]);
  assertEquals(waysOf(database, "b"), [["c", 1]]);
});

Deno.test("LinkStateDatabase keeps the cost of a link for each direction", () => {
  const database = chartOf({ a: "b", b: "a" });
  announce(database, "b", "a", 2, 9);
  assertEquals(waysOf(database, "a"), [["b", 1]]);
  assertEquals(waysOf(database, "b"), [["a", 9]]);
});

Deno.test("LinkStateDatabase.delete() removes the links of a node too", () => {
  const database = chartOf({ a: "bc", b: "ac", c: "ab" });
  const record = database.get("b");
  assert(record);
  database.delete(record);
  assertEquals([database.size, database.links], [2, 4]);
  assertEquals(waysOf(database, "a"), [["c", 1]]);
  assertEquals(waysOf(database, "c"), [["a", 1]]);
});

Deno.test("LinkStateDatabase.version changes with the graph only", () => {
  const database = chartOf({ a: "bc", b: "ac", c: "ab" });
  const { version } = database;
  announce(database, "b", "ac", 2);
  announce(database, "d", "b");
  announce(database, "b", "acx", 3);
  assertEquals(database.version, version);
  announce(database, "b", "acd", 4);
  assert(database.version > version);
});

Deno.test("LinkStateDatabase.digest and hash do not depend on the order of changes", () => {
  const one = chartOf({ a: "bc", b: "ac", c: "ab", d: "" });
  const other = chartOf({ c: "ab", a: "b", d: "c" });
  announce(other, "b", "ac");
  assertNotEquals(other.digest, one.digest);
  announce(other, "a", "bc", 2);
  assertEquals(other.digest, one.digest);
  assertNotEquals(other.hash, one.hash);
  announce(other, "d", "", 2);
  assertEquals(other.hash, one.hash);
  const empty = new LinkStateDatabase("a");
  for (const database of [one, other]) {
    for (const record of database.records()) database.delete(record);
    assertEquals(
      [database.hash, database.digest, database.links],
      [empty.hash, empty.digest, 0],
    );
  }
});
