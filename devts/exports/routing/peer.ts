/**
 * Routing in a full mesh: each node has a link to every other one, and sends each packet
 * straight to its recipient. A packet is the payload itself.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/routing/peer";
