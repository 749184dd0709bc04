/**
 * Replicated state without a leader. Each kind is a behaviour for `node.use(name, …)`. All
 * nodes that use the same name hold the same state.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/node/state";
