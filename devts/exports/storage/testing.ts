/**
 * Conformance tests for custom storages: one call registers a test for each promise of
 * `Storage` and `StoredTable`.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/node/storage/testing";
