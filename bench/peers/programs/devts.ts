/**
 * Publishes or subscribes with the package of devts for Node.js and Bun, which `npm run prepare`
 * builds.
 *
 * @module
 */

import { devtsCommands } from "../../events/devts_commands.ts";
import { quiet } from "../../harness/serve.ts";
import { cpuTime, serve } from "./role.ts";

const built = new URL("../../../dist/mod.js", import.meta.url).href;
const { createNode } = await import(built);
const node = createNode({ cluster: "bench", logger: quiet });
await serve(devtsCommands(node, "tcp://127.0.0.1:0", cpuTime));
