/**
 * Load balancing for dials: an address `balance://name` stands for several.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/plugins/balance";
