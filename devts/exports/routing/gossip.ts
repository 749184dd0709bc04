/**
 * Routing for large networks. Each node has a few random neighbours (HyParView), and
 * broadcasts follow a tree over these links (Plumtree; both by Leitão, Pereira and
 * Rodrigues, 2007). Unicasts take the route by which beacons of their recipient arrived.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/routing/gossip";
