import { createNode } from "@devts/devts";
import { define, mount } from "@devts/devts/define";
import { postgres } from "@devts/devts/storage/postgres";
import { PGlite } from "@electric-sql/pglite";
import { assertStringIncludes } from "@std/assert";

Deno.test("the log names the deadlock of a `once` that queries its own PGlite", async () => {
  await using db = await PGlite.create();
  const warned = Promise.withResolvers<string>();
  const warn = (line: string): unknown =>
    line.includes("PGlite") && warned.resolve(line);
  const logger = { debug() {}, info() {}, warn, error() {} };
  await using node = createNode({
    cluster: "shop",
    storage: postgres(db),
    logger,
  });
  const { queue } = mount(node, {
    queue: define.jobs(
      "queue",
      (_, { once }) =>
        once(db, () =>
          Promise.race([
            db.query("select 1").then(() => "no deadlock"),
            warned.promise,
          ])),
    ),
  });
  await node.start();
  assertStringIncludes(
    await queue.result(await queue.add()),
    "that is a deadlock",
  );
});
