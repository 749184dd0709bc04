/**
 * The interfaces of codecs and of the protocol between two nodes. The codecs
 * (`@devts/protocol/msgpackr`, `/msgpack`, `/json`) and the protocol (`/v1`) are exports
 * of their own, so that a program loads only those that it uses.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/protocol";
