import { Child, type SpawnOptions } from "../harness/child.ts";
import { NODE } from "./install.ts";

/** Further flags for Node.js, such as `--cpu-prof`. */
const FLAGS = Deno.env.get("NODE_FLAGS")?.split(" ").filter(Boolean);
/** A process that is killed writes no profile. */
const EXIT = 'data:text/javascript,process.on("SIGUSR2",()=>process.exit())';

/** Runs TypeScript in the Node.js that is installed for the benchmarks. */
export const UNDER_NODE: SpawnOptions = {
  runtime: NODE,
  // The modules shared with Deno have no `package.json` that names their type.
  flags: [
    "--disable-warning=MODULE_TYPELESS_PACKAGE_JSON",
    ...FLAGS ? [...FLAGS, "--import", EXIT] : [],
  ],
  ...FLAGS && { exitSignal: "SIGUSR2" },
};

/** Starts a program of `programs/` in Node.js. */
export function startPeer(name: string, ...args: readonly string[]): Child {
  const program = new URL(`programs/${name}`, import.meta.url);
  return new Child(program, { ...UNDER_NODE, args });
}
