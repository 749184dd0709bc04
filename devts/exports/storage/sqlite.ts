/**
 * Stores replicated state in a SQLite file. SQLite comes with Deno, Node and Bun.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/node/storage/sqlite";
