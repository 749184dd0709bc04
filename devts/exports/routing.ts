/**
 * The seams of routing and membership, and the arithmetic of incarnations.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/routing";
