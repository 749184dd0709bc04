import { createNode } from "@devts/devts";
import { define, mount } from "@devts/devts/define";
import { postgres } from "@devts/devts/storage/postgres";
import { PGlite } from "@electric-sql/pglite";
import { assertStringIncludes } from "@std/assert";

Deno.test("the log names the deadlock of a `once` that awaits a query of its own PGlite", async () => {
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
  const begun = Promise.withResolvers<void>();
  // `once` would refuse a query that its function sends itself.
  const answer = begun.promise.then(() => db.query("select 1"));
  const { queue } = mount(node, {
    queue: define.jobs("queue", (_, { once }) =>
      once(db, () => {
        begun.resolve();
        return Promise.race([answer.then(() => "no deadlock"), warned.promise]);
      })),
  });
  await node.start();
  assertStringIncludes(
    await queue.result(await queue.add()),
    "that is a deadlock",
  );
  await answer;
});
