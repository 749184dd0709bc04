/**
 * The MessagePack codec that depends only on JSR packages: it uses `@std/msgpack`.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/protocol/msgpack";
