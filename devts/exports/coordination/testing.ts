/**
 * Conformance tests for {@linkcode Registers}: one call registers a test for each promise. For
 * tests of your own, such as with servers that fail, {@linkcode RegisterHistory} records calls and
 * checks their results.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/node/coordination/testing";
