import { assertEquals } from "@std/assert";
import { PendingHandshakes } from "./pending_handshakes.ts";

Deno.test("PendingHandshakes closes the oldest connection after 500 ms", () => {
  const closed: string[] = [];
  const pending = new PendingHandshakes<string>(
    2,
    (name) => closed.push(name),
  );
  assertEquals(pending.closeOldest(0), false);
  pending.add("ada", 0);
  assertEquals(pending.isFull, false);
  pending.add("bob", 400);
  assertEquals(pending.isFull, true);
  assertEquals(pending.closeOldest(499), false);
  assertEquals(pending.closeOldest(500), true);
  assertEquals(pending.closeOldest(500), false);
  assertEquals([closed, pending.size], [["ada"], 1]);
});

Deno.test("PendingHandshakes closes no connection that has finished", () => {
  const closed: string[] = [];
  const pending = new PendingHandshakes<string>(
    2,
    (name) => closed.push(name),
  );
  pending.add("ada", 0);
  pending.add("bob", 0);
  assertEquals(pending.delete("ada"), true);
  assertEquals(pending.delete("ada"), false);
  assertEquals(pending.closeOldest(500), true);
  assertEquals(pending.delete("bob"), false);
  assertEquals(closed, ["bob"]);
});

Deno.test("PendingHandshakes handles a connection that removes itself while it is closed", () => {
  const left: boolean[] = [];
  const pending = new PendingHandshakes<string>(
    2,
    (name) => left.push(pending.delete(name)),
  );
  pending.add("ada", 0);
  pending.add("bob", 0);
  pending.closeAll();
  assertEquals([left, pending.size], [[true, true], 0]);
});
