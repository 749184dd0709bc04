/**
 * A router that reaches other nodes through a NATS server, or through a cluster of servers:
 * every node is a client.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/routing/nats";
