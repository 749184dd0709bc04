import { assert, assertEquals } from "@std/assert";
import { readView } from "./view.ts";

Deno.test("readView() returns null for what is no JSON", () => {
  assertEquals(readView({ state: "ready" }), null);
  assertEquals(readView("{"), null);
});

Deno.test("readView() replaces wrong values, and limits lists and texts", () => {
  const entry = { id: 7, why: "refused", name: "cart", hash: null };
  const long = { ...entry, why: "w".repeat(100_000) };
  const view = readView(JSON.stringify({
    state: ["ready"],
    uptime: "1",
    running: 2,
    counters: 3,
    links: [null],
    lost: [long, ...new Array(5_000).fill(entry)],
    events: {},
    states: [entry, 1],
  }));
  assert(view !== null);
  const { state, uptime, running, links, lost, events, states } = view;
  assertEquals([state, uptime, running, events], ["", 0, 2, []]);
  assertEquals(links, [["", "", 0, 0]]);
  assertEquals(lost.length, 100);
  assertEquals(lost[0]?.id, "");
  assertEquals(lost[0]?.why.length, 500);
  assertEquals(states, [
    { name: "cart", hash: "", isStale: false },
    { name: "", hash: "", isStale: false },
  ]);
});
