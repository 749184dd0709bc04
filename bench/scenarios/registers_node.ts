/**
 * A node that changes values by condition: `registers_node.ts ID`.
 *
 * @module
 */

import { createNode } from "@devts/devts";
import { type Coordination, coordination } from "@devts/node/coordination";
import { natsRegisters } from "@devts/node/coordination/nats";
import { sqlite } from "@devts/node/storage/sqlite";
import { quiet, serve } from "../harness/serve.ts";
import { changing } from "./changes.ts";

const [id = ""] = Deno.args;
const node = createNode({ cluster: "bench", id, logger: quiet });
let one: Coordination | undefined;

async function change(
  key: string,
  value: string,
  since: number | null,
): Promise<number> {
  if (one === undefined) throw new Error("There is no coordination");
  return await one.set(key, value, since === null ? {} : { since });
}

await serve({
  listen: async () => ({ address: await node.listen("tcp://127.0.0.1:0") }),
  join: async (args) => ({ answered: await node.join(args.text("address")) }),
  vote: (args) => {
    const voters = args.text("voters").split(" ");
    const storage = sqlite(args.text("file"));
    one = node.use("one", coordination({ voters, storage }));
    return {};
  },
  nats: (args) => {
    const servers = args.text("address");
    const registers = natsRegisters({ servers, stream: "bench" });
    one = node.use("one", coordination({ registers }));
    return {};
  },
  ready: async () => {
    await one?.ready;
    return {};
  },
  change: changing(change),
});
await node.close();
