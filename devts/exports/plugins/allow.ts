/**
 * Filters connections by address: {@linkcode allow} permits only the hosts of a list,
 * {@linkcode deny} permits all others.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/plugins/allow";
