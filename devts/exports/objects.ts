/**
 * Gives each key, such as a room or a cart, one object in the cluster, which all nodes call. Define objects with
 * `@devts/devts/define`. This entry has their {@linkcode Store}, their handle {@linkcode Objects}, the members that
 * they inherit from {@linkcode KeyedObject}, and their errors.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/node/objects";
