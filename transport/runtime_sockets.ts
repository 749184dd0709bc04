/** The sockets of this runtime: those of Deno, or else of `node:net`. */
import type { Sockets } from "./socket_types.ts";

/** Returns true if the runtime has TCP sockets, as browsers do not. */
export function hasSockets(): boolean {
  return typeof Deno !== "undefined" ||
    typeof globalThis.process?.getBuiltinModule === "function";
}

let loaded: Promise<Sockets> | Sockets | undefined;

/** Returns the sockets of this runtime. */
export function sockets(): Promise<Sockets> | Sockets {
  return loaded ??= typeof Deno === "undefined"
    ? import("./node_sockets.ts").then(({ nodeSockets }) => nodeSockets)
    : Deno;
}
