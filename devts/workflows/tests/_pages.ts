/** Reads all pages of a search for runs. */
import { assert, assertEquals } from "@std/assert";
import type { RunSearch, RunWhere } from "../mod.ts";

/** Returns the ids of all pages in their order. With `partial`, each page must say that it is partial. */
export async function foundIds(
  flow: AsyncDisposable & Partial<RunSearch>,
  where: RunWhere,
  limit = 7,
  partial = false,
): Promise<string[]> {
  // Without labels, `workflow()` has the method but not its type.
  assert(flow.find);
  const ids: string[] = [];
  let after = "";
  do {
    const { items, next, isPartial } = await flow.find(where, {
      limit,
      after,
      partial,
    });
    assertEquals(isPartial, partial);
    ids.push(...items.map(({ id }) => id));
    after = next ?? "";
    assert(items.length <= limit && after === encodeURIComponent(after));
  } while (after);
  return ids;
}
