import { assertEquals, assertStringIncludes } from "@std/assert";
import type { ObjectTable } from "../placement/table.ts";
import { unlessFrozen } from "./freeze_check.ts";

const OPEN: ObjectTable = {
  id: "one",
  number: 1,
  copies: 1,
  hosts: [],
  partitions: [],
};
const FROZEN: ObjectTable = { ...OPEN, freeze: { stage: "frozen", id: "a" } };

/** Returns the events of a write, given the table that the node knows, and the one that it then reads. */
async function eventsOf(
  current: ObjectTable | null,
  stored: ObjectTable | null,
): Promise<string> {
  const events: string[] = [];
  const table = {
    current,
    read: () => Promise.resolve(stored),
    isMissing: () => Promise.resolve(current === null),
  };
  const write = (): Promise<void> =>
    Promise.resolve(void events.push("written"));
  await unlessFrozen(table, "mails", write).catch((error) =>
    events.push(String(error))
  );
  return events.join();
}

Deno.test("a write succeeds only if no freeze can have preceded it", async () => {
  assertEquals(await eventsOf(OPEN, OPEN), "written");
  assertEquals(await eventsOf(null, null), "written");
  assertStringIncludes(
    await eventsOf(OPEN, FROZEN),
    "restore; the call may still take effect",
  );
  assertStringIncludes(await eventsOf(OPEN, null), "does not answer");
  assertEquals(
    await eventsOf(FROZEN, FROZEN),
    'TimeoutError: Cannot add to "mails": it is frozen for a move or a restore',
  );
});
