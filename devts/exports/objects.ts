/**
 * One owner for each key: rooms, documents, carts, agents. {@linkcode objects} gives each key of a
 * class one object in the cluster, which all nodes call.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/node/objects";
