/** Sessions that move to another server, or are evicted, in virtual time. */
import { assert, assertEquals } from "@std/assert";
import { Node } from "@devts/node";
import { memoryRegisters } from "@devts/node/coordination";
import { memoryStorage } from "@devts/node/storage";
import { simulatedParts } from "@devts/node/testing";
import { VirtualNetwork } from "@devts/routing/testing";
import { sessions } from "./mod.ts";

const HOUR = 3_600_000;

Deno.test("sessions() changes a session at once after its server has stopped", async () => {
  const network = new VirtualNetwork({ latency: 2 });
  const { clock } = network;
  const options = { registers: memoryRegisters(), copies: 3 };
  const nodes = ["a", "b", "c"].map((id) =>
    new Node(simulatedParts(network.machine(id)))
  );
  for (const node of nodes) {
    await clock.settle(node.listen(`virtual://${node.id}`));
    await clock.settle(node.join("virtual://a", "virtual://b"));
  }
  const [all] = nodes.map((node) =>
    node.use("sessions", sessions({ ...options, storage: memoryStorage() }))
  );
  assert(all);
  await clock.settle(all.ready);
  const ids = Array.from({ length: 30 }, (_, i) => `${i}`);
  for (const id of ids) await clock.settle(all.create(id, {}, HOUR));
  await clock.settle(nodes[2]?.close() ?? Promise.resolve());
  await clock.pass(5_000);
  for (const id of ids) {
    const begin = clock.now();
    await clock.settle(all.change(id, {}, { id }, HOUR));
    assert(clock.now() - begin < 100);
  }
  await clock.settle(Promise.all(nodes.map((node) => node.close())));
});

Deno.test("sessions() ends no session early that was evicted", async () => {
  const network = new VirtualNetwork({});
  const { clock } = network;
  const node = new Node(simulatedParts(network.machine("a")));
  const options = { registers: memoryRegisters(), storage: memoryStorage() };
  const all = node.use("sessions", sessions(options));
  await clock.settle(all.create("7f3a", { user: "ada" }, HOUR));
  await clock.pass(HOUR / 30);
  const used = clock.now();
  assertEquals(await clock.settle(all.get("7f3a")), { user: "ada" });
  await clock.pass(used + HOUR - 1_000 - clock.now());
  assertEquals(await clock.settle(all.get("7f3a")), { user: "ada" });
  await clock.pass(HOUR * 1.06);
  assertEquals(await clock.settle(all.get("7f3a")), null);
  await clock.settle(node.close());
});

Deno.test("sessions() renews a session that is used, and takes any finite ttl", async () => {
  const network = new VirtualNetwork({});
  const { clock } = network;
  const node = new Node(simulatedParts(network.machine("a")));
  const options = { registers: memoryRegisters(), storage: memoryStorage() };
  const all = node.use("sessions", sessions(options));
  const ttls = { used: 20_000, unused: 20_000, past: -2e12, never: 1e300 };
  for (const [id, ttl] of Object.entries(ttls)) {
    await clock.settle(all.create(id, { id }, ttl));
  }
  for (let i = 0; i < 4; i++) {
    await clock.pass(15_000);
    assertEquals(await clock.settle(all.get("used")), { id: "used" });
  }
  const found = Object.keys(ttls).map((id) => all.change(id, {}, {}, -2e12));
  assertEquals(await clock.settle(Promise.all(found)), [
    true,
    false,
    false,
    true,
  ]);
  assertEquals(await clock.settle(all.get("never")), null);
  await clock.settle(node.close());
});
