/**
 * Transports: they move whole messages between two nodes. This module has their
 * interfaces and the functions that build and combine transports. Each transport is an
 * export of its own: `@devts/transport/tcp`, `/tls`, `/quic`, `/websocket`, `/memory`.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/transport";
