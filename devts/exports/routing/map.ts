/**
 * Link-state routing, as in OSPF (RFC 2328): each node floods an advertisement of its
 * links, and computes the shortest paths from those of all nodes.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/routing/map";
