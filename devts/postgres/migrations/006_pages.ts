/**
 * The part of schema version 6 that bounds the cost of a page of keys. The planner expects few keys in a partition, and
 * would sort all of them for each page.
 */
import type { Part } from "./part.ts";

/** Runs with the schema as `search_path`. */
export const KEY_PAGES: Part = {
  sql: `
alter function list set enable_sort = off;
alter function find_results set enable_sort = off;
alter function snapshot_keys set enable_sort = off;
alter function keys_due set enable_sort = off;
alter function feature_keys set enable_sort = off;
`,
};
