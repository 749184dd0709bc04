/** Objects and jobs in a cluster whose servers are upgraded from a released version. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { propertiesOf } from "@devts/node/internal";
import { HOSTS, ObjectsCluster } from "./harness/_objects_cluster.ts";
import { ObjectsProcess } from "./harness/objects_process.ts";
import { NodeProcess } from "./harness/process.ts";
import { checkoutOf } from "./harness/released.ts";

const root = await checkoutOf("0.2.0");
const version3 = await checkoutOf("0.3.0");
const version4 = await checkoutOf("0.4.0");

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

for (
  const [version, released] of [["0.3.0", version3], [
    "0.4.0",
    version4,
  ]] as const
) {
  Deno.test({
    name:
      `no call or job is lost while servers of ${version} are upgraded, killed, and rolled back`,
    ignore: released === null,
    async fn() {
      assert(released !== null);
      const options = { hasJobs: true, root: released };
      await using cluster = await ObjectsCluster.start(30_000, options);
      const caller = cluster.node("caller");
      await caller.order("load", 4, 20);
      let added = 0;
      /** Stops a server while a job waits, and starts it again with a version. */
      const replace = async (
        id: string,
        signal: Deno.Signal,
        root?: URL,
      ): Promise<void> => {
        await cluster.node(id).order("addJob", `job ${added}`, added++, 300);
        cluster.node(id).signal(signal);
        await cluster.node(id).exited;
        await cluster.goesOn();
        await cluster.restart(id, root);
        await cluster.ready(id);
        await cluster.goesOn();
      };
      await replace("n0", "SIGTERM");
      await replace("n1", "SIGKILL");
      // The released version reads a file that this one has written.
      await replace("n0", "SIGKILL", released);
      for (const id of ["n2", "n0"]) await replace(id, "SIGTERM");
      assertEquals(await cluster.unload(), []);
      for (const id of ["caller", ...HOSTS]) {
        for (let i = 0; i < added; i++) {
          assertEquals(
            await cluster.node(id).order("result", `job ${i}`),
            2 * i,
          );
        }
      }
    },
  });
}

Deno.test({
  name:
    "an owner of 0.3.0 runs no call with an idempotency key, and preserves the results of such calls",
  ignore: version3 === null,
  async fn() {
    assert(version3 !== null);
    await using stack = new AsyncDisposableStack();
    const folder = await Deno.makeTempDir();
    stack.defer(() => Deno.remove(folder, { recursive: true }));
    const settings = { id: "n0", voters: ["n0"], file: `${folder}/n0.db` };
    {
      await using first = new ObjectsProcess(settings);
      assertEquals(
        propertiesOf(await first.order("addOnce", "k", "first"))[0],
        1,
      );
      await first.order("close");
    }
    {
      await using old = new ObjectsProcess(settings, [], version3);
      await using caller = new ObjectsProcess({
        id: "caller",
        voters: ["n0"],
        timeout: 3_000,
      });
      await caller.order(
        "join",
        await old.order("listen", "tcp://127.0.0.1:0"),
      );
      await old.order("add", "k", 1);
      await caller.order("ready");
      await assertRejects(
        () => caller.order("addOnce", "k", "second"),
        Error,
        "a version of devts without idempotencyKey",
      );
      assertEquals(await old.order("sum", "k"), 2);
      await old.order("close");
    }
    const last = stack.use(new ObjectsProcess(settings));
    assertEquals(propertiesOf(await last.order("addOnce", "k", "first"))[0], 1);
  },
});
