/**
 * Simulates a bad network for tests: delays, low bandwidth, broken connections and failed
 * dials, all reproducible by a seed.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/plugins/faults";
