/**
 * Counts connections, messages and bytes of a transport and of its links.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/plugins/analytics";
