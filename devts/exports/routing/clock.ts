/**
 * The real clock, for all functions that need a {@linkcode Clock}. Also a pause and a rate
 * limit, which work with any clock.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/routing/clock";
