import { assertRejects } from "@std/assert";
import { PGlite } from "@electric-sql/pglite";
import { createNode } from "@devts/devts";
import { coordination } from "@devts/node/coordination";
import { StorageError } from "@devts/node/storage";
import { memory } from "@devts/transport/memory";
import { postgres, type PostgresClient } from "./mod.ts";

Deno.test("a folder of PGlite serves the nodes of one instance at a time", async () => {
  await using stack = new AsyncDisposableStack();
  const folder = stack.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const start = async (client: PostgresClient, cluster: string) => {
    const storage = postgres(client);
    const node = stack.use(
      createNode({ cluster, storage, transport: memory(), logLevel: "none" }),
    );
    node.use("one", coordination());
    await node.start();
    return node;
  };
  // It is still creating its folder.
  const db = stack.adopt(new PGlite(`${folder}/data`), (one) => one.close());
  const nodes = [await start(db, "shop"), await start(db, "blog")];
  // A real second instance could damage the files.
  const second = {
    dataDir: `file://${folder}/data`,
    query: (text: string, values: string[]) => db.query(text, values),
  };
  for (const node of nodes) {
    await assertRejects(
      () => start(second, "shop"),
      StorageError,
      "another instance",
    );
    await node.close();
  }
  await start(second, "shop");
});
