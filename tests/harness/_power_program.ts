/** Three servers write lines to their books. It records the moment at which each line was acknowledged: see `power.ts`. */
import { statSync } from "node:fs";
import { createNode } from "@devts/devts";
import { sqlite } from "@devts/devts/storage/sqlite";
import { memory } from "@devts/devts/transport/memory";
import { internalObjects } from "../../node/objects/tests/_internals.ts";
import { Book, KEYS, VOTERS } from "../../node/objects/tests/_servers.ts";

const { POWER_DIR, POWER_TRACE = "" } = Deno.env.toObject();
const transport = memory();
const servers = await Promise.all(VOTERS.map(async (id) => {
  const storage = sqlite(`${POWER_DIR}/${id}.db`);
  const node = createNode({
    cluster: "simulated",
    id,
    transport,
    storage,
    voters: VOTERS,
    logLevel: "error",
  });
  const books = node.use(
    "books",
    internalObjects(Book, {}, { partitions: 12 }),
  );
  const join = VOTERS.map((other) => `memory://${other}`);
  await node.start({ listen: `memory://${id}`, join });
  return { node, books };
}));
const moments = await Promise.all(KEYS.map(async (key) => {
  const acknowledged: number[] = [];
  for (let round = 0; round < 10; round++) {
    for (const { books } of servers) {
      await books.get(key).write(acknowledged.length);
      acknowledged.push(statSync(POWER_TRACE).size);
    }
  }
  return acknowledged;
}));
await Promise.all(servers.map(({ node }) => node.close()));
await Deno.writeTextFile(`${POWER_TRACE}.json`, JSON.stringify(moments));
