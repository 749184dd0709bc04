/**
 * Publishes or subscribes with devts. `devts.ts CARRIER SECRET` encrypts by TLS or QUIC. With a
 * third argument, the handler of bytes keeps none of them.
 *
 * @module
 */

import { createNode } from "@devts/devts";
import { quic } from "@devts/transport/quic";
import { devtsCommands, type Events } from "./devts_commands.ts";
import { cpuTime, quiet, serve } from "../harness/serve.ts";

const [carrier = "tcp", secret = "", reuse = ""] = Deno.args;
const isQuic = carrier === "quic";
const node = createNode<Events>({
  cluster: "bench",
  logger: quiet,
  ...(isQuic && { transport: quic() }),
  ...(secret !== "" && { secret }),
});
const address = `${isQuic ? "quic" : "tcp"}://127.0.0.1:0`;
await serve(devtsCommands(node, address, cpuTime, reuse !== ""));
await node.close();
