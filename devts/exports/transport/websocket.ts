/**
 * Messages over WebSocket, for browsers and for nodes behind a web server. Dialling needs
 * only the platform's `WebSocket`.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/transport/websocket";
