import { assertEquals, assertRejects } from "@std/assert";
import { compare, comparisonTable } from "./against.ts";
import { Child } from "../harness/child.ts";
import type { Work } from "./measure.ts";
import type { Peer } from "./peer.ts";

const WORK: Work = {
  type: "requests",
  name: "Requests",
  inFlight: 1,
  pinned: false,
};

/** Creates a version that reports this number of wrong replies. */
function fake(wrong: number): Peer {
  const program = new URL("_fake_program.ts", import.meta.url);
  return {
    name: "fake",
    kinds: [],
    requests: true,
    versions: () => Promise.resolve({}),
    start(processes) {
      const spawn = () =>
        processes.use(new Child(program, { args: [String(wrong)] }));
      return Promise.resolve({ publisher: spawn(), subscribers: [spawn()] });
    },
  };
}

Deno.test("compare() has no figures for a version with wrong replies", async () => {
  await assertRejects(
    () => compare(WORK, [fake(0), fake(1)], () => {}),
    Error,
    "replies were wrong",
  );
});

Deno.test("comparisonTable() shows each ratio with its interval", () => {
  const around = (mean: number) => ({ mean, low: 0.9, high: 1.2 });
  const table = comparisonTable("769d301", [{
    work: WORK,
    all: around(1),
    publisher: around(1.1),
    subscribers: around(0.95),
  }]);
  assertEquals(
    table.split("\n").at(-1),
    "| Requests | 1.000 (0.90 to 1.20) | 1.100 (0.90 to 1.20) | 0.950 (0.90 to 1.20) |",
  );
});
