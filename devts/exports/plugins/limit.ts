/**
 * Limits the messages and bytes per second of a link.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/plugins/limit";
