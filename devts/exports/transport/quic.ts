/**
 * Messages over QUIC, which encrypts and connects quickly. It needs an unstable API of
 * Deno: enable it with `deno run --unstable-net`, or with `"unstable": ["net"]` in
 * `deno.json`.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/transport/quic";
