/**
 * Logs each message of a link.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/plugins/trace";
