/** Tests of observers: nodes that see events without handling them. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { contract } from "../contracts/contract.ts";
import { DeliveryError, ReadyError } from "../errors.ts";
import type { Node } from "../node.ts";
import type { AnyEvents, NodeParts } from "../types.ts";
import { pass, passFor } from "../tests/_support.ts";
import { type Tested, virtualWorld, type World } from "../tests/_world.ts";
import { hopRouter } from "@devts/routing/hop";
import { peerRouter } from "@devts/routing/peer";
import { z } from "zod";

/** Starts a shop, a worker, and an auditor that observes events. */
async function trio(
  world: World,
  overrides: Partial<NodeParts> = {},
): Promise<Record<"shop" | "worker" | "audit", Tested<AnyEvents>>> {
  const add = (id: string) => world.add(id, overrides);
  const nodes = {
    shop: add("shop"),
    worker: add("worker"),
    audit: add("audit"),
  };
  for (const { node } of Object.values(nodes)) {
    await passFor(world.clock, node.listen(`memory://${node.id}`));
    if (node.id === "shop") continue;
    await passFor(world.clock, node.join("memory://shop"));
  }
  await pass(world.clock, 3_000);
  return nodes;
}

/** Records the events that a node observes. */
function observed(node: Node<AnyEvents>, pattern: ">" | "order.*"): string[] {
  const seen: string[] = [];
  node.observe(pattern, (data, { name, from }) => {
    seen.push(`${from}: ${name} ${data}`);
    return "no reply";
  });
  return seen;
}

for (const [name, router] of Object.entries({ peerRouter, hopRouter })) {
  Deno.test(`Node.observe() gets copies of emitted and delivered events, and of those sent to its node: ${name}()`, async () => {
    await using world = virtualWorld();
    const { shop, worker, audit } = await trio(world, { router: router() });
    const seen = observed(audit.node, ">");
    const some = observed(audit.node, "order.*");
    const handled: unknown[] = [];
    worker.node.on("order.new", (data) => void handled.push(data));
    worker.node.on("job", (data) => void handled.push(data), { group: "g" });
    audit.node.on("note", (data) => void handled.push(data));
    await pass(world.clock, 3_000);

    assertEquals((await shop.node.emit("order.new", 1)).nodes, 1);
    await passFor(world.clock, shop.node.deliver("order.new", 2));
    await shop.node.emit("job", 3);
    await shop.node.send("audit", "note", 4);
    // Observers see nothing of events to a single other node.
    await shop.node.send("worker", "order.new", 5);
    await passFor(
      world.clock,
      shop.node.deliver("order.new", 6, { to: "worker" }),
    );
    await passFor(world.clock, shop.node.request("worker", "order.new", 7));
    assertEquals((await shop.node.emit("nobody", 8)).nodes, 0);
    await pass(world.clock, 1_000);

    assertEquals(handled.sort(), [1, 2, 3, 4, 5, 6, 7]);
    assertEquals(seen, [
      "shop: order.new 1",
      "shop: order.new 2",
      "shop: job 3",
      "shop: note 4",
      "shop: nobody 8",
    ]);
    assertEquals(some, ["shop: order.new 1", "shop: order.new 2"]);
    assertEquals(audit.node.counters.unhandled, 0);
  });
}

Deno.test("Observers are no recipients: deliver(), requestMany() and ready() ignore them", async () => {
  await using world = virtualWorld();
  const { shop, worker, audit } = await trio(world);
  const seen = observed(audit.node, ">");
  worker.node.on("price", () => 7);
  await pass(world.clock, 3_000);
  const error = await assertRejects(
    () => passFor(world.clock, shop.node.deliver("job")),
    DeliveryError,
  );
  assertEquals(error.outcome, { acknowledged: [], missing: [] });
  const gathering = shop.node.requestMany("price");
  assertEquals(gathering.asked, ["worker"]);
  assertEquals(await passFor(world.clock, Array.fromAsync(gathering)), [
    { from: "worker", data: 7 },
  ]);
  await assertRejects(
    () =>
      passFor(
        world.clock,
        shop.node.ready({ handles: "job", timeout: 1_000 }),
      ),
    ReadyError,
  );
  assertEquals(seen, ["shop: job undefined"]);
});

Deno.test("Node.observe() ends when disposed, and skips the events of behaviours", async () => {
  await using world = virtualWorld();
  const { shop, audit } = await trio(world);
  const seen: unknown[] = [];
  const observer = audit.node.observe(">", (data) => void seen.push(data));
  audit.node.on(">", () => {});
  const scope = shop.node.use("cart", (scope) => scope);
  await pass(world.clock, 3_000);
  await scope.emit("changed", 1);
  await shop.node.emit("changed", 2);
  await pass(world.clock, 0);
  observer[Symbol.dispose]();
  await shop.node.emit("changed", 3); // arrives after the observer has ended
  await pass(world.clock, 3_000);
  await shop.node.emit("changed", 4);
  await pass(world.clock, 0);
  assertEquals(seen, [2]);
});

Deno.test("Node.observe() gets headers, and data as transformed by the contract", async () => {
  await using world = virtualWorld();
  const rules = contract({ say: { data: z.string().transform(Number) } });
  const { shop, audit } = await trio(world, {
    contract: rules,
    middleware: [{
      send(event, next) {
        event.headers.set("token", "xyz");
        return next();
      },
    }],
  });
  const seen: unknown[] = [];
  audit.node.observe(
    "say",
    (data, { headers }) => void seen.push([data, headers.get("token")]),
  );
  await pass(world.clock, 3_000);
  await shop.node.emit("say", "7");
  await passFor(world.clock, shop.node.deliver("say", "8").catch(() => {}));
  await pass(world.clock, 0);
  assertEquals(seen, [[7, "xyz"], [8, "xyz"]]);
  assertEquals(audit.node.counters.invalid, 0);
});

Deno.test("deliver() warns once if only handlers of `>` have acknowledged", async () => {
  await using world = virtualWorld();
  const { shop, worker, audit } = await trio(world);
  audit.node.on(">", () => {});
  const job = worker.node.on("job", () => {}, { group: "workers" });
  await pass(world.clock, 3_000);
  await passFor(world.clock, shop.node.deliver("job"));
  assertEquals(shop.log.of("warn"), []);
  job[Symbol.dispose]();
  await pass(world.clock, 3_000);
  for (let i = 0; i < 3; i++) {
    const { acknowledged } = await passFor(
      world.clock,
      shop.node.deliver("job"),
    );
    assertEquals(acknowledged, [{ node: "audit", group: null }]);
  }
  const [line = "", ...others] = shop.log.of("warn");
  assertEquals(others, []);
  assert(line.includes('"job" was delivered only to handlers of ">"'));
  assert(line.includes("`observe`"));
});
