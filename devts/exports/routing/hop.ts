/**
 * Routing by flooding: each node forwards a packet that it has not seen to all neighbours
 * but the one it came from. No node needs to know the network.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/routing/hop";
