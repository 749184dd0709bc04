/**
 * Identities of nodes: Ed25519 keys, the grants that authorities sign for them, and the
 * keys that a node trusts.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/protocol/identity";
