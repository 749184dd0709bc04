/** Features that only some servers have, while the others vote and store for them. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { coordination } from "../../coordination/mod.ts";
import { standInsOf } from "../../coordination/stand_ins.ts";
import { mutantTest } from "../../../tests/harness/_mutant.ts";
import { memoryStorage } from "../../storage/mod.ts";
import { pass, passFor, passUntil } from "../../tests/_support.ts";
import * as product from "../mod.ts";
import { Deploy, VOTERS } from "./_deploy.ts";

function countersOf(deploy: Deploy, id: string) {
  const service = deploy.server(id).node.use(crypto.randomUUID(), standInsOf);
  assert(service);
  return service.counters;
}

async function deployAndRollBack(ids: string[], parts = product) {
  await using deploy = new Deploy(ids, {}, parts);
  await deploy.start(ids);
  for (const id of ids) {
    await deploy.replace(id, true);
    await deploy.write(id);
  }
  const last = ids.at(-1) ?? "";
  await passUntil(
    deploy.clock,
    () => ids.every((id) => deploy.counts(id).counters.ownedPartitions > 35),
  );
  for (const id of ids.slice(0, -1)) {
    await deploy.replace(id, false);
    await deploy.write(last);
  }
  await deploy.replace(last, false);
  for (const id of ids) {
    assertEquals(countersOf(deploy, id).standIns, 0);
    assertEquals(deploy.server(id).log.of("error"), []);
  }
  await deploy.replace("n1", true);
  await deploy.write("n1");
}

async function rollBackAfterCrash(parts = product) {
  await using deploy = new Deploy(VOTERS, {}, parts);
  await deploy.start(VOTERS);
  await deploy.replace("n0", true);
  await deploy.write("n0");
  await deploy.crash("n0");
  await deploy.start(["n0"]);
  await deploy.replace("n1", true);
  await passUntil(
    deploy.clock,
    () => deploy.counts("n1").counters.ownedPartitions === 256,
  );
  await deploy.write("n1");
}

const FIVE = ["n4", "n3", "n2", "n1", "n0"];
for (const ids of [VOTERS, FIVE]) {
  Deno.test(`new objects work at each step of a deploy to ${ids.length} servers, and of its rollback`, () =>
    deployAndRollBack(ids));
}

Deno.test("a server that crashes and comes back without the class gives up its partitions", () =>
  rollBackAfterCrash());

for (
  const { rule, run, ...mutation } of [{
    rule: "a stand-in owns nothing",
    file: "stand_in.ts",
    code: "current && withoutOwner(current, self)",
    fault: "false",
    run: rollBackAfterCrash,
  }, {
    rule: "a host without a replica owns what only stand-ins store",
    file: "disk_placement.ts",
    code: ", ...targetsOf(current)",
    fault: "",
    run: (parts: typeof product) => deployAndRollBack(FIVE, parts),
  }]
) {
  Deno.test(mutantTest(
    `the tests find a fault in the rule: ${rule}`,
    { ...mutation, folder: "node/objects/" },
    ["./mod.ts"],
    async (mutant) => {
      const error = await assertRejects(() => run({ ...product, ...mutant }));
      assert(/does not hold|has no owner/.test(String(error)), String(error));
    },
  ));
}

Deno.test("the writes of the only server with the class outlast each disk, one after the other", async () => {
  await using deploy = new Deploy();
  await deploy.start(VOTERS);
  await deploy.replace("n2", true);
  await deploy.write("n2");
  for (const id of VOTERS) {
    await deploy.crash(id);
    deploy.disks.delete(id);
    await deploy.start([id], id === "n2");
  }
  await deploy.write("n2");
});

for (const delay of [0, 200, 450, 700, 5_000]) {
  Deno.test(`running servers add the same features ${delay} ms after each other`, async () => {
    await using deploy = new Deploy();
    await deploy.start(VOTERS);
    const sums = [];
    for (const id of VOTERS) {
      deploy.use(id);
      sums.push(deploy.server(id).node.use("one", coordination()).add("a", 1));
      await pass(deploy.clock, delay);
    }
    assertEquals((await passFor(deploy.clock, Promise.all(sums))).sort(), [
      1,
      2,
      3,
    ]);
    for (const id of VOTERS) {
      await passFor(deploy.clock, deploy.counts(id).ready);
      await deploy.write(id);
      const { log } = deploy.server(id);
      assertEquals([...log.of("warn"), ...log.of("error")], []);
      assertEquals(countersOf(deploy, id).standIns, 0);
    }
  });
}

for (const copies of [1, 2]) {
  Deno.test(`new objects with copies: ${copies} work from the first server`, async () => {
    await using deploy = new Deploy(VOTERS, { copies });
    await deploy.start(VOTERS);
    for (const id of VOTERS) {
      await deploy.replace(id, true);
      await deploy.write(id);
    }
  });
}

Deno.test("calls finish while all servers drain, also those that stand in", async () => {
  await using deploy = new Deploy();
  await deploy.start(VOTERS);
  class Slow extends product.KeyedObject {
    async set(time: number): Promise<void> {
      await new Promise<void>((end) => deploy.clock.after(time, end));
      this.store.set("time", time);
    }
  }
  const slow = deploy.server("n0").node.use("slow", product.objects(Slow));
  await passFor(deploy.clock, slow.get("a").set(0));
  const call = slow.get("a").set(2_000);
  const drains = VOTERS.map((id) => deploy.server(id).node.drain());
  assertEquals(await passFor(deploy.clock, Promise.all([call, ...drains])), [
    undefined,
    true,
    true,
    true,
  ]);
});

Deno.test("objects with a storage of their own get no stand-ins, and the log names the servers without them", async () => {
  await using deploy = new Deploy(VOTERS, { storage: memoryStorage() });
  await deploy.start(VOTERS);
  await deploy.replace("n0", true);
  assert(
    deploy.server("n0").log.of("warn").some((line) =>
      line.includes('without it: "n1", "n2"')
    ),
  );
  assertEquals(countersOf(deploy, "n1").standIns, 0);
});

Deno.test("a server refuses malformed requests for stand-ins, and more than 256", async () => {
  await using deploy = new Deploy();
  await deploy.start(VOTERS);
  const ask = (kind: string, request: unknown) =>
    passFor(
      deploy.clock,
      deploy.server("n0").node.request("n1", `devts.standIns/${kind}`, request),
    );
  const voters = JSON.stringify(VOTERS);
  await ask("coordination", null);
  await ask("coordination", { name: "devts.objects", voters });
  await ask("coordination", { name: "a", voters: "[]" });
  await ask("objects", { name: "a", voters, settings: { copies: 8 } });
  await ask("coordination", { name: "old", voters });
  assertEquals(countersOf(deploy, "n1"), { standIns: 0, refused: 4 });
  for (let n = 0; n <= 256; n++) {
    await ask("coordination", { name: `${n}`, voters });
  }
  assertEquals(countersOf(deploy, "n1"), { standIns: 256, refused: 5 });
  assert(
    deploy.server("n1").log.of("warn").some((line) =>
      line.includes('cannot store "256"')
    ),
  );
});
