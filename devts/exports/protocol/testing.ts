/**
 * Conformance tests for codecs, also for custom ones, and attacks on the handshake with
 * proofs.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/protocol/testing";
