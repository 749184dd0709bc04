/** A long queue on SQLite, across a rollback to the previous release. */
import { assert, assertEquals } from "@std/assert";
import { createNode } from "@devts/devts";
import { jobs } from "@devts/devts/jobs";
import { sqlite } from "@devts/node/storage/sqlite";
import { tinyJobs } from "../../devts/jobs/tests/_database_cluster.ts";
import { eventually } from "../../node/tests/_support.ts";
import { ObjectsProcess } from "../harness/objects_process.ts";
import { PREVIOUS, sharedCheckoutOf } from "../harness/released.ts";

const root = await sharedCheckoutOf(PREVIOUS);
const voters = ["server"];

for (const fair of [false, true]) {
  Deno.test({
    name: `a long${
      fair ? ", fair" : ""
    } queue survives a rollback to ${PREVIOUS}, and the next upgrade`,
    ignore: root === null,
    async fn() {
      assert(root !== null);
      await using stack = new AsyncDisposableStack();
      const folder = await Deno.makeTempDir();
      stack.defer(() => Deno.remove(folder, { recursive: true }));
      const file = `${folder}/server.db`;
      const options = { fair, ratePerKey: { limit: 100, window: 1_000 } };
      const upgraded = async (at: string) => {
        const node = stack.use(
          createNode({ cluster: "test", id: "server", logLevel: "none" }),
        );
        node.use(
          "doubles",
          tinyJobs({ voters, storage: sqlite(file), ...options }),
        );
        return { node, address: await node.listen(at) };
      };
      const { node, address } = await upgraded("tcp://127.0.0.1:0");
      const client = stack.use(
        createNode({ cluster: "test", logLevel: "none" }),
      );
      await client.join(address);
      const queue = client.use(
        "doubles",
        jobs<number, number>({ voters, ...options }),
      );
      const inputs = Array.from({ length: 60 }, (_, n) => ({
        id: `${n}`,
        data: n,
        key: `${n % 2}`,
        ...fair && { group: `g${n % 3}` },
        delay: n < 30 ? 0 : 1e7,
      }));
      for (const input of inputs) await queue.addMany([input]);
      await node.close();

      const old = stack.use(
        new ObjectsProcess(
          { id: "server", voters, file, hasJobs: true },
          [],
          root,
        ),
      );
      await old.order("listen", address);
      assertEquals([await queue.result("28"), await queue.result("29")], [
        56,
        58,
      ]);
      assert(await queue.cancel("30"));
      await queue.add(60, { id: "60", key: "0", delay: 1e7 });
      await old.kill();

      await upgraded(address);
      const started: number[] = [];
      queue.work((n) => (started.push(n), 2 * n));
      await queue.counts();
      await eventually(() =>
        queue.stats().then(({ delayed }) => delayed === 30)
      );
      assertEquals(await queue.promoteAll(), 30);
      await Promise.all([queue.result("59"), queue.result("60")]);
      const even = started.filter((n) => n % 2 === 0);
      assertEquals(even, even.toSorted());
      assertEquals((await queue.get("28"))?.group, fair ? "g1" : undefined);
      assertEquals(
        started.sort(),
        Array.from({ length: 30 }, (_, n) => 31 + n),
      );
    },
  });
}
