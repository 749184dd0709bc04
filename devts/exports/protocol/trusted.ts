/**
 * Version 1 of the protocol with proofs. Both ends of a connection prove that they know
 * the secret of the cluster, that they own a trusted key, or both.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/protocol/trusted";
