/**
 * The fast MessagePack codec. It needs no permission and no package. Its bytes are those of
 * the package `msgpackr` without records and extensions, which gave it its name.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/protocol/msgpackr";
