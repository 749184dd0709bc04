import { assert, assertEquals, assertThrows } from "@std/assert";
import * as fc from "fast-check";
import { testSeeds } from "../../tests/harness/seeds.ts";
import {
  encodeRecords,
  joinBatches,
  newBatch,
  readBatches,
  recordsOf,
  sizeOf,
} from "./batch.ts";
import { parseCursor, suffixOf } from "./client/cursor.ts";
import { encodeTasks, readTasks } from "./messages.ts";

const CASES = 200;
const text = fc.string({ unit: "binary", maxLength: 40 });
const number = fc.integer({ min: 0, max: 2 ** 48 - 1 });
const plain = { noNullPrototype: true };
const record = fc.record({
  key: text,
  id: text,
  trace: text,
  data: fc.uint8Array(),
}, plain);

testSeeds(
  "batches, tasks and cursors are read as they were written",
  1,
  async (seed) => {
    await fc.assert(
      fc.property(fc.array(record), number, number, (records, first, time) => {
        const body = encodeRecords(records);
        assert(
          body.length <= records.reduce((sum, one) => sum + sizeOf(one), 0),
        );
        const head = { first, time, generation: time, count: records.length };
        const batch = newBatch(head, body);
        assertEquals(readBatches(joinBatches([batch, batch])), [batch, batch]);
        assertEquals(recordsOf(batch), records);
        const tasks = records.map((record, attempts) => ({
          position: first,
          time,
          attempts,
          record,
        }));
        assertEquals(
          readTasks(encodeTasks(tasks), 2),
          tasks.map((task) => ({ ...task, round: 2 })),
        );
        assertEquals(parseCursor("", first + suffixOf(time)), {
          place: first,
          before: time,
        });
      }),
      { seed, numRuns: CASES },
    );
  },
);

testSeeds(
  "any other bytes are read, or refused as malformed",
  1,
  async (seed) => {
    await fc.assert(
      fc.property(fc.uint8Array({ size: "medium" }), (rest) => {
        const bytes = Uint8Array.of(1, ...rest);
        for (
          const read of [readTasks, () => readBatches(bytes).map(recordsOf)]
        ) {
          try {
            read(bytes);
          } catch (error) {
            assert(error instanceof SyntaxError || /format/.test(`${error}`));
          }
        }
      }),
      { seed, numRuns: CASES },
    );
  },
);

Deno.test("a later format is refused with its remedy", () => {
  for (const read of [readTasks, readBatches]) {
    assertThrows(() => read(Uint8Array.of(3)), Error, "upgrade devts");
  }
});
