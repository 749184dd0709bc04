/**
 * Version 1 of the protocol: the frames, and the handshake of two nodes.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/protocol/v1";
