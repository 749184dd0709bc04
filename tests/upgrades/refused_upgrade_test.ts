/** Real servers that are too old to share objects: whichever side runs first keeps serving, and loses nothing. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { propertiesOf } from "@devts/node/internal";
import { Postgres, POSTGRES_BIN } from "../../devts/postgres/_server.ts";
import { eventually } from "../../node/tests/_support.ts";
import { HOSTS, ObjectsCluster } from "../harness/_objects_cluster.ts";
import { ObjectsProcess } from "../harness/objects_process.ts";
import { commandOf, Fleet } from "../harness/postgres_fleet.ts";
import { NodeProcess } from "../harness/process.ts";
import { PREVIOUS, sharedCheckoutOf } from "../harness/released.ts";

/** 0.3.0 has no service for tools, so a node recognizes it in another way. */
const ROOTS = {
  "0.3.0": await sharedCheckoutOf("0.3.0"),
  "0.5.0": await sharedCheckoutOf("0.5.0"),
  "0.6.0": await sharedCheckoutOf("0.6.0"),
};
const PATH =
  `Upgrade all servers to ${PREVIOUS} first, or stop all old servers`;
const KEYS = Array.from({ length: 20 }, (_, n) => `key ${n}`);

/** Drains a server, and starts it again with the packages of a checkout. */
async function replace(
  cluster: ObjectsCluster,
  id: string,
  root?: URL,
): Promise<ObjectsProcess> {
  cluster.node(id).signal("SIGTERM");
  await cluster.node(id).exited;
  await cluster.restart(id, root);
  return cluster.node(id);
}

for (const [version, root] of Object.entries(ROOTS)) {
  Deno.test({
    name:
      `a server refuses to start beside replicas of ${version}, and opens their data once all have stopped`,
    ignore: root === null,
    async fn() {
      assert(root);
      const options = { hasJobs: true, root };
      await using cluster = await ObjectsCluster.start(30_000, options);
      const caller = cluster.node("caller");
      await caller.order("load", 2, 20);
      const refused = await replace(cluster, "n0");
      const { message } = await assertRejects(
        () => refused.order("ready"),
        Error,
        PATH,
      );
      assert(/runs on nodes? .*"n[12]"/.test(message), message);
      await assertRejects(() => refused.order("add", "key", 1), Error, PATH);
      // Its process runs on, and must stand in nobody's way.
      for (const key of KEYS) await caller.order("add", key, 1);
      await caller.order("addJob", "job", 21, 0);
      assertEquals(await caller.order("result", "job"), 42);
      await (await replace(cluster, "n0", root)).order("ready");
      assertEquals(await cluster.unload(), []);

      const all = [...HOSTS, "caller"];
      await Promise.all(all.map((id) => cluster.node(id).kill()));
      cluster.forgetAddresses();
      for (const id of all) await cluster.restart(id);
      const next = cluster.node("caller");
      for (const key of KEYS) assertEquals(await next.order("sum", key), 1);
      assertEquals(await next.order("result", "job"), 42);
    },
  });

  Deno.test({
    name: `a replica of ${version} that joins gets no keys, and its calls fail`,
    ignore: root === null,
    async fn() {
      assert(root);
      await using cluster = await ObjectsCluster.start(30_000, {
        hasJobs: true,
      });
      const caller = cluster.node("caller");
      await caller.order("load", 2, 20);
      const old = await replace(cluster, "n2", root);
      const line = `runs on node "n2". ${PATH}`;
      await eventually(() =>
        ["n0", "n1"].every((id) => cluster.node(id).log.includes(line))
      );
      await assertRejects(() => old.order("add", "key", 1), Error, line);
      // The old node keeps no further one from starting.
      await using late = new ObjectsProcess({ id: "late", voters: HOSTS });
      await late.order("join", cluster.address("n0"));
      await late.order("ready");
      for (const key of KEYS) assert(await late.order("owner", key) !== "n2");
      await caller.order("addJob", "job", 21, 0);
      assertEquals(await caller.order("result", "job"), 42);

      const upgraded = await replace(cluster, "n2");
      await upgraded.order("ready");
      await eventually(async () =>
        propertiesOf(await upgraded.order("counters")).ownedPartitions !== 0
      );
      assertEquals(await cluster.unload(), []);
      assertEquals(await caller.order("sum", "key"), 0);
    },
  });
}

Deno.test({
  name: "objects start beside old nodes that use only events and state",
  ignore: ROOTS["0.3.0"] === null,
  async fn() {
    await using stack = new AsyncDisposableStack();
    const folder = await Deno.makeTempDir();
    stack.defer(() => Deno.remove(folder, { recursive: true }));
    const addresses: string[] = [];
    for (
      const root of [await sharedCheckoutOf("0.2.0"), ...Object.values(ROOTS)]
    ) {
      assert(root);
      const old = stack.use(new NodeProcess({}, { root }));
      await old.order("set", "shared", "key", 1);
      addresses.push(await old.listen());
    }
    // Its start waits for these voters, so it has met the old nodes by then.
    const servers = HOSTS.map((id) =>
      stack.use(
        new ObjectsProcess({ id, voters: HOSTS, file: `${folder}/${id}.db` }),
      )
    );
    for (const server of servers) {
      const address = await server.order("listen", "tcp://127.0.0.1:0");
      await server.order("join", ...addresses);
      addresses.push(String(address));
    }
    for (const server of servers) {
      await server.order("ready");
      await server.order("add", "key", 1);
      assert(!server.log.includes(PATH), server.log);
    }
  },
});

const OLD = { command: commandOf(ROOTS["0.6.0"] ?? undefined) };
const ignore = ROOTS["0.6.0"] === null || !POSTGRES_BIN;

Deno.test({
  name:
    "a server refuses to start beside one of 0.6.0 on PostgreSQL, and starts right after that is killed",
  ignore,
  async fn() {
    await using database = await Postgres.start();
    await using fleet = new Fleet(database.url);
    const old = await fleet.start(OLD);
    fleet.load();
    await fleet.progress();
    await assertRejects(() => fleet.start(), Error, PATH);
    await fleet.progress();
    assertEquals(await old.ask("owned"), 256);
    assertEquals(await fleet.losses(), [], fleet.log);
    assertEquals(fleet.failures, [], fleet.log);
    // Its heartbeat stays in the database.
    await fleet.signal(old, "SIGKILL");
    await fleet.start();
    assertEquals(await fleet.losses(), [], fleet.log);
  },
});

Deno.test({
  name:
    "a server of 0.6.0 that joins on PostgreSQL keeps no keys, also through a deploy and a crash",
  ignore,
  async fn() {
    await using database = await Postgres.start();
    await using fleet = new Fleet(database.url);
    const first = await fleet.start();
    fleet.load();
    await fleet.progress();
    const old = await fleet.start(OLD);
    // The load balancer drops it.
    fleet.serving.pop();
    await eventually(() => first.log.includes(PATH));
    await assertRejects(() => old.ask("say", "hall", "old"), Error, PATH);
    for (const signal of ["SIGTERM", "SIGKILL"] as const) {
      const next = await fleet.start();
      await fleet.progress();
      await fleet.signalFirst(1, signal);
      // After a crash, the old server can take keys first, and learns of their loss after the next one has them.
      await fleet.until(async () =>
        await next.ask("owned") === 256 && await old.ask("owned") === 0
      );
    }
    await fleet.progress();
    assertEquals(await fleet.losses(), [], fleet.log);
    assertEquals(fleet.failures, [], fleet.log);
  },
});
