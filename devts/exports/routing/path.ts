/**
 * Source routing on demand, as in DSR (Johnson and Maltz, 1996; RFC 4728): a node searches
 * for a route when it needs one, and writes the whole route into each packet.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/routing/path";
