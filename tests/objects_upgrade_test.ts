/** Objects in a cluster whose servers are updated from a release without them. */
import { assert, assertEquals } from "@std/assert";
import { ObjectsProcess } from "./harness/objects_process.ts";
import { NodeProcess } from "./harness/process.ts";
import { checkoutOf } from "./harness/released.ts";

const root = await checkoutOf("0.2.0");

const SERVERS = ["n0", "n1", "n2", "n3"];
const VOTERS = SERVERS.slice(0, 3);

Deno.test({
  name: "calls work while servers of 0.2.0 are updated, once the voters are",
  ignore: root === null,
  async fn() {
    assert(root !== null);
    await using stack = new AsyncDisposableStack();
    const folder = await Deno.makeTempDir();
    stack.defer(() => Deno.remove(folder, { recursive: true }));
    const addresses = new Map<string, string>();
    const join = async (
      id: string,
      node: NodeProcess | ObjectsProcess,
    ): Promise<void> => {
      const address = await node.order("listen", "tcp://127.0.0.1:0");
      addresses.delete(id);
      if (addresses.size > 0) await node.order("join", ...addresses.values());
      addresses.set(id, String(address));
    };
    const old = new Map<string, NodeProcess>();
    for (const id of SERVERS) {
      const node = stack.use(new NodeProcess({ id }, { root }));
      old.set(id, node);
      await join(id, node);
    }
    for (const node of old.values()) await node.order("members", 3);
    const update = async (id: string): Promise<ObjectsProcess> => {
      old.get(id)?.signal("SIGTERM");
      await old.get(id)?.exited;
      old.delete(id);
      const file = `${folder}/${id}.db`;
      const node = stack.use(new ObjectsProcess({ id, voters: VOTERS, file }));
      await join(id, node);
      return node;
    };
    // The first start needs all voters.
    const first = await update("n0");
    const second = await update("n1");
    const third = await update("n2");
    for (const node of [first, second, third]) await node.order("ready");
    await first.order("load", 4, 20);
    for (const [id, node] of old) {
      await node.order("members", 3);
      // It still does what it did.
      assertEquals(await node.order("set", "shared", id, 1), null);
    }
    const before = Number(await first.order("progress"));
    const last = await update("n3");
    await last.order("ready");
    assert(Number(await first.order("progress")) > before);
    assertEquals(await last.order("add", "one", 1), [1, 1]);
    const results = await first.order("unload");
    assert(typeof results === "object" && results !== null);
    assert("failed" in results);
    assertEquals(results.failed, []);
  },
});
