/**
 * The data model for authors of codecs: plain values, within the depth and size that
 * every decoder accepts.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/protocol/data";
