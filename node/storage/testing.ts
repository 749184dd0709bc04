/**
 * Conformance tests for custom storages: one call registers a test for each promise of
 * `Storage` and `StoredTable`.
 *
 * ```ts
 * import { memoryStorage } from "@devts/node/storage";
 * import { testStorage } from "@devts/node/storage/testing";
 *
 * // In my_storage_test.ts, call this at the top level.
 * function register(): void {
 *   testStorage("memoryStorage()", () => {
 *     const storage = memoryStorage();
 *     return { reopen: () => storage, remove: () => Promise.resolve() };
 *   });
 * }
 * console.assert(typeof register === "function");
 * ```
 *
 * @module
 */
import { FACTS, type StorageUnderTest } from "./suites/storage_suite.ts";

export type { StorageUnderTest };

/**
 * Registers the conformance tests with `Deno.test`.
 *
 * @param name The beginning of the names of the tests, such as `"sqlite()"`.
 * @param make Creates an empty storage; called once per test.
 */
export function testStorage(
  name: string,
  make: () => StorageUnderTest | Promise<StorageUnderTest>,
): void {
  for (const [fact, test] of Object.entries(FACTS)) {
    Deno.test(`${name} ${fact}`, async () => {
      const storage = await make();
      try {
        await test(storage);
      } finally {
        await storage.remove();
      }
    });
  }
}
