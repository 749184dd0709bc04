import { AssertionError, assertRejects } from "@std/assert";
import { CommitQueue } from "./commit_queue.ts";
import { FACTS } from "./suites/storage_suite.ts";
import { memoryStorage } from "./memory.ts";
import { type StorageUnderTest, testStorage } from "./testing.ts";
import { StorageError, type StoredRow, type StoredTable } from "./types.ts";

type Commit = (rows: readonly StoredRow[]) => Promise<void>;

/** Creates a storage whose disk can fail. `order` decides what happens to waiting commits. */
function breakable(order: (write: Commit) => Commit): StorageUnderTest {
  const storage = memoryStorage();
  let isBroken = false;
  return {
    reopen: () => ({
      async open(identity): Promise<StoredTable> {
        const table = await storage.open(identity);
        const commit = order(async (rows) => {
          await Promise.resolve();
          if (isBroken) throw new StorageError("full", "The disk is full");
          await table.commit(rows);
        });
        return {
          read: () => table.read(),
          commit: (rows) =>
            commit(rows.map(({ key, value }) => ({
              key,
              value: value?.slice() ?? null,
            }))),
          close: async () => {
            await commit([]).catch(() => {});
            await table.close();
          },
        };
      },
    }),
    remove: () => Promise.resolve(),
    breakDisk() {
      isBroken = true;
      return {
        [Symbol.dispose]() {
          isBroken = false;
        },
      };
    },
  };
}

testStorage("a storage that can fail", () =>
  breakable((write) => {
    const queue = new CommitQueue<readonly StoredRow[]>((commits) =>
      write(commits.flat())
    );
    return (rows) => queue.add(rows);
  }));

Deno.test("testStorage() finds a storage that goes on after a failed commit", async () => {
  const storage = breakable((write) => {
    let last = Promise.resolve();
    return (rows) => last = last.catch(() => {}).then(() => write(rows));
  });
  const name =
    "rejects a commit with the one before it, even if the disk works again";
  await assertRejects(async () => await FACTS[name]?.(storage), AssertionError);
});
