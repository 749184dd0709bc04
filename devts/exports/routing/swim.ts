/**
 * Membership by SWIM (Das, Gupta, Motivala, 2002) with the extensions of Lifeguard
 * (Dadgar, Phillips, Currey, 2018).
 *
 * @module
 */
// Written by `deno task generate`.
export * from "@devts/routing/swim";
