/**
 * Plugins wrap a transport or a link. This module has their types and the functions that
 * apply them. Each plugin is an export of its own.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/plugins";
