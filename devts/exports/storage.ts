/**
 * Storages for replicated state: the interface, and a storage in memory for tests.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/node/storage";
