// Replaces `@std/msgpack` in this checkout with its npm build, so that development needs only the
// npm registry. Published packages depend on `jsr:@std/msgpack`.
// @ts-types="./mod.d.ts"
export * from "npm:deno-std@1.6.0/msgpack/mod.js";
