import { assert, assertEquals } from "@std/assert";
import { EarlyWrites } from "./early_writes.ts";
import { emptyWrite, Entries } from "./entries.ts";

Deno.test("EarlyWrites releases the writes of a run in their order, also if earlier ones arrive meanwhile", () => {
  const entries = new Entries(0.5, "a@1");
  const replica = entries.replicas.intern("b@1");
  const early = new EarlyWrites<number>(entries);
  const slots = [1, 2, 3, 4].map((seq) => {
    entries.merge({ ...emptyWrite(replica), key: `${seq}`, seq });
    return entries.find(`${seq}`);
  });
  const hold = (seq: number): boolean => early.hold(slots[seq - 1] ?? 0, seq);
  replica.contiguousSeq = 1;
  assert(!hold(1) && hold(3));
  assertEquals(early.release(), []);
  replica.contiguousSeq = 4;
  // The third write is before it.
  assert(hold(4));
  assertEquals(early.release(), [3, 4]);
  assert(!hold(4));
});
