/**
 * Compresses the messages of a link (DEFLATE, RFC 1951) if both ends have the plugin.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/plugins/compress";
