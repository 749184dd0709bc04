/**
 * The conformance tests of transports: one call registers a test for each requirement of
 * the interfaces `Transport`, `Listener` and `Connection`.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/transport/testing";
