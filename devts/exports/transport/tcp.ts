/**
 * Messages over TCP: addresses are `tcp://host:port`.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/transport/tcp";
