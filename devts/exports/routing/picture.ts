/**
 * Draws the topology of a network, from `node.topology()` or a simulation, as an SVG. Only
 * this module needs d3-force.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/routing/picture";
