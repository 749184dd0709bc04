/**
 * The JSON codec. It is larger and slower than MessagePack, but readable on the wire.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/protocol/json";
