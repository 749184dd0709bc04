/**
 * The secret of a cluster: creating it, and converting it to and from text.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/protocol/secret";
