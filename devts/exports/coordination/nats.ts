/**
 * Registers in a stream of NATS JetStream, for {@linkcode coordination}: locks, leaders and values
 * for clusters that run NATS already, or that need more keys than voters can hold.
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/node/coordination/nats";
