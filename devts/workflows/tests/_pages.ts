/** Reads all pages of a search for runs. */
import { assert } from "@std/assert";
import type { RunSearch, RunWhere } from "../mod.ts";

/** Returns the ids of all pages in their order. */
export async function foundIds(
  flow: AsyncDisposable & Partial<RunSearch>,
  where: RunWhere,
  limit = 7,
): Promise<string[]> {
  // Without labels, `workflow()` has the method but not its type.
  assert(flow.find);
  const ids: string[] = [];
  let after = "";
  do {
    const { items, next } = await flow.find(where, { limit, after });
    ids.push(...items.map(({ id }) => id));
    after = next ?? "";
    assert(items.length <= limit && after === encodeURIComponent(after));
  } while (after);
  return ids;
}
