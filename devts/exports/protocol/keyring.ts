/**
 * The secrets that a node accepts, one of which is in use. With it, a running cluster can
 * change its secret.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/protocol/keyring";
