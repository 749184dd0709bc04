/**
 * Checks MessagePack before it is decoded, without recursion or allocation.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/protocol/scan";
