/**
 * Lets the nodes of a cluster agree: on locks, on a leader, on jobs that run once, and on values
 * that change by condition. {@linkcode coordination} adds it to a node.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/node/coordination";
