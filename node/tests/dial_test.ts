import { assert, assertEquals } from "@std/assert";
import type { Protocol } from "@devts/protocol";
import { v1 } from "@devts/protocol/v1";
import { seededRandom } from "@devts/routing/testing";
import { wrapConnection, wrapTransport } from "@devts/transport";
import { memory } from "@devts/transport/memory";
import {
  ARE_USUAL_SEEDS,
  testSeedLoop,
  testSeeds,
} from "../../tests/harness/seeds.ts";
import { pass, passUntil } from "./_support.ts";
import { delayed, tally, type Tested, virtualWorld } from "./_world.ts";

interface Events {
  hello(number: number): void;
}

/** One node of a pair, with its links and received events. */
interface Side extends Tested<Events> {
  /** Number of links that were opened, and of those that have ended. */
  readonly links: { made: number; over: number };
  /** Events of the other node. */
  readonly heard: number[];
}

/** Numbers of events: three are sent right after the other node has joined, and three later. */
const FIRST = [0, 1, 2];

function greet({ node, heard }: Side): void {
  node.on("hello", (number) => {
    heard.push(number);
  });
  node.onSystem("join", ({ id }) => {
    for (const number of FIRST) node.send(id, "hello", number);
  });
}

/** Runs two nodes that dial each other. Each message has a random delay. */
async function collide(seed: number, ids: readonly [string, string]) {
  await using world = virtualWorld();
  const random = seededRandom(seed);
  const spread = [1, 5, 50, 400][seed % 4] ?? 1;
  const delay = () => Math.floor(random() * spread);
  const [one, two] = ids.map((id): Side => {
    const links = { made: 0, over: 0 };
    const tested = world.add<Events>(id, {
      transport: delayed(world.network, world.clock, delay),
      random,
      link: (connection) => {
        links.made++;
        let over = false;
        return wrapConnection(connection, {
          close: (reason) => {
            if (!over) links.over++;
            over = true;
            return connection.close(reason);
          },
        });
      },
    });
    const side = { ...tested, links, heard: [] };
    greet(side);
    return side;
  });
  assert(one && two);
  const listening = Promise.all([
    one.node.listen("memory://one"),
    two.node.listen("memory://two"),
  ]);
  await pass(world.clock, 0);
  await listening;
  const joins = [
    one.node.join("memory://two"),
    pass(world.clock, delay()).then(() => two.node.join("memory://one")),
  ];
  await pass(world.clock, 8_000);
  const entries = await Promise.all(joins);
  const sides = [one, two].map(({ links }) => ({ ...links }));
  const contested = [one, two].some(({ log }) =>
    log.lines.some(({ text }) => text.includes("there is a link"))
  );
  return { one, two, entries, sides, contested };
}

const PAIRS: readonly (readonly [string, string])[] = [
  ["ada", "bob"],
  ["bob", "ada"],
];

for (const ids of PAIRS) {
  testSeedLoop(
    `Nodes ${
      ids.join(" and ")
    } that dial each other keep one link and lose no event`,
    400,
    async (seeds) => {
      let contested = 0;
      for (const seed of seeds) {
        const { one, two, entries, ...end } = await collide(seed, ids);
        const where = `seed ${seed}`;
        if (end.contested) contested++;
        // Both sides have opened one link. As events arrived, it is the same one.
        assertEquals(end.sides, [
          { made: 1, over: 0 },
          { made: 1, over: 0 },
        ], where);
        assertEquals(entries, [1, 1], where);
        assertEquals([...one.heard], FIRST, `${where}: lost on the way to one`);
        assertEquals([...two.heard], FIRST, `${where}: lost on the way to two`);
        for (const { fired, links, node } of [one, two]) {
          assertEquals(links, { made: 1, over: 1 }, `${where}: left open`);
          assertEquals(tally(fired)["join"], 1, where);
          assertEquals(node.counters.violations, 0, where);
          assertEquals(node.counters.undelivered, 0, where);
        }
      }
      if (ARE_USUAL_SEEDS) {
        assert(contested > 100, `only ${contested} dials met another`);
      }
    },
  );
}

testSeeds(
  "Node.join() counts a node whose own dial is still in its handshake",
  40,
  async (seed) => {
    await using world = virtualWorld();
    const random = seededRandom(seed);
    const delay = () => Math.floor(random() * 20);
    // On a busy machine, the acceptor computes for a while after it has admitted the peer.
    const { introduce, ...rest } = v1();
    const protocol: Protocol = {
      ...rest,
      introduce: async (connection, options) => {
        const introduced = await introduce(connection, options);
        if (options.role === "acceptor") {
          await new Promise<void>((resolve) => world.clock.after(30, resolve));
        }
        return introduced;
      },
    };
    const transport = delayed(world.network, world.clock, delay);
    const joins = ["ada", "bob"].map(async (id) => {
      const { node } = world.add(id, { protocol, transport });
      await node.listen(`memory://${id}`);
      return await node.join("memory://ada", "memory://bob");
    });
    await pass(world.clock, 8_000);
    assertEquals(await Promise.all(joins), [1, 1], `seed ${seed}`);
  },
);

testSeeds(
  "Three nodes that dial each other keep one link per pair",
  150,
  async (seed) => {
    await using world = virtualWorld();
    const random = seededRandom(seed);
    const spread = [1, 20, 300][seed % 3] ?? 1;
    const delay = () => Math.floor(random() * spread);
    const open = new Map<string, number>();
    const sides = ["ada", "bob", "cyd"].map((id) =>
      world.add<Events>(id, {
        transport: delayed(world.network, world.clock, delay),
        random,
        link: (connection, peer) => {
          const key = `${id}-${peer.id}`;
          open.set(key, (open.get(key) ?? 0) + 1);
          let over = false;
          return wrapConnection(connection, {
            close: (reason) => {
              if (!over) open.set(key, (open.get(key) ?? 0) - 1);
              over = true;
              return connection.close(reason);
            },
          });
        },
      })
    );
    for (const { node } of sides) {
      await node.listen(`memory://${node.id}`);
    }
    const joins = sides.map(({ node }) =>
      node.join(
        ...["ada", "bob", "cyd"].map((id) => `memory://${id}`),
      )
    );
    await pass(world.clock, 12_000);
    assertEquals(await Promise.all(joins), [2, 2, 2], `seed ${seed}`);
    for (const [key, count] of open) {
      assertEquals(count, 1, `seed ${seed}: ${key}`);
    }
    assertEquals(open.size, 6);
    for (const { node, fired } of sides) {
      assertEquals(node.members.size, 2);
      assertEquals(tally(fired), { ready: 1, join: 2 }, `seed ${seed}`);
    }
  },
);

Deno.test("Nodes whose simultaneous dials both timed out link later", async () => {
  await using world = virtualWorld();
  const { clock, network } = world;
  const wait = (ms: number) =>
    new Promise<void>((resolve) => clock.after(ms, resolve));
  /** Delays one message that a dialer sends or receives. */
  const slow = (at: "send" | "receive", delayedOne: number, time: number) => {
    const inner = memory(network);
    return wrapTransport(inner, {
      connection: (connection, role) => {
        if (role === "acceptor") return connection;
        let count = 0;
        const turn = async (of: "send" | "receive"): Promise<void> => {
          if (of === at && ++count === delayedOne) await wait(time);
        };
        return wrapConnection(connection, {
          send: (message) => turn("send").then(() => connection.send(message)),
          receive: (options) =>
            turn("receive").then(() => connection.receive(options)),
        });
      },
    });
  };
  // The proof of "bob" reaches "ada" during her own dial, for whose end it has to wait.
  const ada = world.add("ada", { transport: slow("receive", 2, 60_000) }).node;
  const bob = world.add("bob", { transport: slow("send", 2, 200) }).node;
  await ada.listen("memory://ada");
  await bob.listen("memory://bob");
  const joins = [bob.join("memory://ada")];
  await pass(clock, 100);
  joins.push(ada.join("memory://bob"));
  await pass(clock, 5_000);
  assertEquals(ada.members.size, 0);
  await passUntil(clock, () => ada.members.size + bob.members.size === 2);
  await Promise.all(joins);
});
