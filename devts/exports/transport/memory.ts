/**
 * Messages within one process, for tests and for nodes that share a process. Addresses
 * are `memory://name`.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/transport/memory";
