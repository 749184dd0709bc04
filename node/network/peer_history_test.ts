import { assertEquals } from "@std/assert";
import { VirtualClock } from "@devts/routing/testing";
import { PeerHistory } from "./peer_history.ts";

Deno.test("PeerHistory remembers the last error of a node, and its time", () => {
  const clock = new VirtualClock();
  const history = new PeerHistory(clock);
  history.failed("ada", "one");
  clock.tick(5);
  history.failed("ada", "x".repeat(10_000));
  assertEquals(history.errorOf("ada"), { reason: "x".repeat(500), at: 5 });
  assertEquals(history.errorOf("__proto__"), null);
});

Deno.test("PeerHistory returns former members until they join again", () => {
  const history = new PeerHistory(new VirtualClock());
  history.left("7", "failed");
  history.left("ada", "left");
  history.failed("bob", "why");
  assertEquals([...history.formerMembers()], ["7", "ada"]);
  history.joined("7");
  history.joined("nobody");
  assertEquals([...history.formerMembers()], ["ada"]);
  assertEquals([history.leaveOf("7"), history.leaveOf("ada")], [null, "left"]);
});

Deno.test("PeerHistory evicts the node without news for longest", () => {
  const history = new PeerHistory(new VirtualClock());
  for (let i = 0; i < 1024; i++) history.left(`${i}`, "left");
  history.failed("0", "again");
  history.left("one more", "left");
  assertEquals([history.leaveOf("0"), history.leaveOf("1")], ["left", null]);
  assertEquals([...history.formerMembers()].length, 1024);
});
