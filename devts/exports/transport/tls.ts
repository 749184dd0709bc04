/**
 * Messages over TLS over TCP: addresses are `tls://host:port`.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/transport/tls";
