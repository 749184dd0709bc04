import { assertEquals } from "@std/assert";
import { VirtualClock } from "@devts/routing/testing";
import { pass } from "../../tests/_support.ts";
import { NO_HEAD } from "./rows.ts";
import { StagedChanges } from "./staged_changes.ts";

function setUp() {
  const clock = new VirtualClock();
  const { signal } = new AbortController();
  const staged = new StagedChanges(
    { clock, signal },
    { first: 1_000, others: 250 },
  );
  /** Adds a piece of 100 bytes. Returns the number of rows once the change is whole. */
  const add = (key: string, piece: number, isLast = false) => {
    const rows = [["", new Uint8Array(100)]] as const;
    const change = { key, from: null, head: NO_HEAD, rows, piece, isLast };
    const all = staged.add(key, change);
    return all === null || all === "behind" ? all : all.length;
  };
  return { clock, add };
}

Deno.test("StagedChanges completes the change that began first, and drops later ones that take too much", () => {
  const { add } = setUp();
  for (let piece = 0; piece < 3; piece++) {
    assertEquals([add("first", piece), add("second", piece)], [null, null]);
  }
  assertEquals(add("second", 3), "behind");
  for (let piece = 3; piece < 9; piece++) {
    assertEquals([add("first", piece), add("second", 0)], [null, null]);
  }
  assertEquals(add("first", 9, true), 10);
  for (let piece = 1; piece < 9; piece++) add("second", piece);
  assertEquals(add("second", 9, true), 10);
});

Deno.test("StagedChanges drops a change that never ends", () => {
  const { add } = setUp();
  for (let piece = 0; piece < 11; piece++) assertEquals(add("a", piece), null);
  assertEquals(add("a", 11), "behind");
});

Deno.test("StagedChanges drops a stalled change for a long one", async () => {
  const { clock, add } = setUp();
  add("stalled", 0);
  await pass(clock, 10_000);
  for (let piece = 0; piece < 9; piece++) add("long", piece);
  assertEquals([add("long", 9, true), add("stalled", 1)], [10, "behind"]);
});

Deno.test("StagedChanges drops a long change before a short one", () => {
  const { add } = setUp();
  for (const key of ["first", "long", "short"]) add(key, 0);
  add("long", 1);
  assertEquals([add("long", 2), add("short", 1, true)], ["behind", 2]);
});

Deno.test("StagedChanges frees an abandoned change, and keeps a slow one", async () => {
  const { clock, add } = setUp();
  add("abandoned", 0);
  await pass(clock, 100_000);
  add("slow", 0);
  await pass(clock, 100_000);
  assertEquals([add("abandoned", 1), add("slow", 1, true)], ["behind", 2]);
});

Deno.test("StagedChanges takes a repeated piece once", () => {
  const { add } = setUp();
  for (const piece of [0, 1, 1]) add("a", piece);
  assertEquals(add("a", 2, true), 3);
});
