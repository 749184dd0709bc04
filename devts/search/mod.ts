/**
 * Finds objects, runs and jobs in all features of a cluster.
 *
 * @module
 */
export { search } from "./search.ts";
export { SearchError } from "@devts/node/objects/internal";
export type * from "./types.ts";
