import { assertEquals, assertMatch } from "@std/assert";
import { createNode, type Node } from "@devts/devts";
import { jobs } from "@devts/devts/jobs";
import { sqlite } from "@devts/devts/storage/sqlite";
import { type Result, run } from "./_run.ts";

Deno.test("`features delete` fails for a typo, and succeeds as a retry", async () => {
  const folder = await Deno.makeTempDir();
  await using stack = new AsyncDisposableStack();
  stack.defer(() => Deno.remove(folder, { recursive: true }));
  async function start(...queues: string[]): Promise<Node> {
    const storage = sqlite(`${folder}/data.db`);
    const node = createNode({ cluster: "shop", storage, logLevel: "none" });
    for (const name of queues) await node.use(name, jobs<number>()).add(1);
    return node;
  }
  await (await start("mails", "texts")).close();
  await using node = await start("kept");
  const address = await node.listen("tcp://127.0.0.1:0");
  const options = ["--yes", "--join", address, "--cluster", "shop"];
  const remove = (...names: string[]): Promise<Result> =>
    run("features", "delete", ...names, ...options);

  for (const others of [[], ["texts/jobs"]]) {
    const { code, errors } = await remove("mials/jobs", ...others);
    assertEquals(code, 1);
    assertMatch(errors, /nothing is stored as "mials\/jobs", so/);
  }
  const { out } = await remove("mails/jobs", "texts/jobs");
  assertMatch(out, /Deleted "mails\/jobs", "texts\/jobs"/);
  assertEquals((await remove("mails/jobs", "texts/jobs")).code, 0);
});
