/** Local addresses cross only links within one machine, so a member that has no link to a node cannot announce them to it. */
import { assertEquals } from "@std/assert";
import type { RouterFactory } from "@devts/routing";
import { heartbeat } from "@devts/routing/heartbeat";
import { hopRouter } from "@devts/routing/hop";
import { swim } from "@devts/routing/swim";
import { pass, passFor } from "./_support.ts";
import { virtualWorld } from "./_world.ts";

/** Forwards over the links of `join`, and opens no others. */
const forwardOnly: RouterFactory = (context) =>
  hopRouter()({
    ...context,
    get self() {
      return context.self;
    },
    links: { ...context.links, connect: () => {} },
  });

for (const membership of [swim, heartbeat]) {
  Deno.test(`with ${membership.name}(), nodes on one machine know the local addresses of members without a link`, async () => {
    await using world = virtualWorld();
    const ids = ["a", "b", "c", "d", "e"];
    const nodes = ids.map((id) =>
      world.add(id, { router: forwardOnly, membership: membership() }).node
    );
    for (const [at, node] of nodes.entries()) {
      await passFor(world.clock, node.listen(`memory://${node.id}`));
      if (at === 0) continue;
      await passFor(world.clock, node.join(`memory://${ids[at - 1]}`));
    }
    const assertAllKnown = (): void => {
      for (const { id, members } of nodes) {
        const others = ids.filter((other) => other !== id);
        assertEquals(
          others.map((other) => members.get(other)?.addresses),
          nodes.filter((other) => other.id !== id).map((other) =>
            other.addresses
          ),
          `the members of "${id}"`,
        );
      }
    };
    // The periodic syncs carry an address one link further each.
    await pass(world.clock, 600_000);
    assertAllKnown();

    for (const node of nodes) node.update({ version: 2 });
    await pass(world.clock, 10_000);
    assertAllKnown();

    // Reports replace the addresses of an earlier incarnation.
    for (const node of nodes) {
      await passFor(world.clock, node.listen(`memory://${node.id}2`));
      assertEquals(node.addresses.length, 2);
    }
    await pass(world.clock, 600_000);
    assertAllKnown();
  });
}
