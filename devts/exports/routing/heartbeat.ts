/**
 * Membership by all-to-all heartbeats: each node sends one to every other node, and judges
 * for itself who has failed.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/routing/heartbeat";
