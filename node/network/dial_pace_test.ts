import { assert, assertEquals } from "@std/assert";
import { VirtualClock, VirtualNetwork } from "@devts/routing/testing";
import { noLimitHits, withDefaults } from "../limits.ts";
import { Node } from "../node.ts";
import { simulatedParts } from "../testing.ts";
import { SleepingClock, turn } from "../tests/_support.ts";
import { DialPace } from "./dial_pace.ts";

const NODES = 16;

/**
 * Starts nodes at once, of which all but the first join the first one. Each of their steps takes
 * `pace` ms of computing time. Returns the number of dials, and the time until all are linked.
 */
async function startAtOnce(pace: number): Promise<[number, number]> {
  const network = new VirtualNetwork({ dialTimeout: 60_000 });
  const nodes: Node[] = [];
  let dials = 0;
  for (let i = 0; i < NODES; i++) {
    network.machine(`n${i}`, {
      start: (machine) => {
        const parts = simulatedParts(machine);
        const { schemes, listen, connect } = parts.transport;
        const transport = {
          schemes,
          listen: listen.bind(parts.transport),
          connect: (...args: Parameters<typeof connect>) => {
            dials++;
            return connect.apply(parts.transport, args);
          },
        };
        nodes.push(new Node({ ...parts, transport }));
      },
    }).slow(pace);
  }
  for (const node of nodes) {
    node.listen(`virtual://${node.id}`).then(() =>
      node.id === "n0" ? 0 : node.join("virtual://n0")
    );
  }
  const isWhole = () =>
    nodes.every(({ members }) => members.size === NODES - 1);
  const time = await network.clock.passUntil(isWhole, 200_000);
  return [dials, time];
}

Deno.test("Nodes that start at once become whole at 20 times the load, without more dials", async () => {
  const [few] = await startAtOnce(4);
  const [many, time] = await startAtOnce(80);
  const links = NODES * (NODES - 1) / 2;
  assert(few < 1.5 * links, `${few} dials for ${links} links`);
  assert(many < 1.5 * links, `${many} dials for ${links} links under load`);
  assert(time < 120_000, `${time} ms`);
});

function setUp() {
  const virtual = new VirtualClock();
  const clock = new SleepingClock(virtual);
  const limitHits = noLimitHits();
  const limits = withDefaults({ dials: 8 });
  const pace = new DialPace({ clock, random: () => 0.5, limits, limitHits });
  let running = 0;
  /** Starts dials until no further one may run. Returns how many run. */
  const fill = async (): Promise<number> => {
    for (let i = 0; i < 20; i++) void pace.enter().then(() => running++);
    for (let i = 0; i < 20; i++) {
      virtual.tick(0);
      await turn();
    }
    return running;
  };
  return { virtual, clock, pace, fill, leave: () => (running--, pace.leave()) };
}

Deno.test("DialPace allows more dials while handshakes are quick, up to the limit", async () => {
  const { pace, fill } = setUp();
  const first = await fill();
  assert(first < 8, `${first} at first`);
  for (let i = 0; i < 10; i++) pace.took(10);
  assertEquals(await fill(), 8);
  pace.close();
});

Deno.test("DialPace allows fewer dials after timeouts, with longer pauses and more time for each", async () => {
  const { virtual, pace, fill, leave } = setUp();
  for (let i = 0; i < 10; i++) pace.took(10);
  assertEquals(await fill(), 8);
  assertEquals(pace.patience, 5_000);
  for (let i = 0; i < 3; i++) pace.timedOut();
  assertEquals(pace.patience, 40_000);
  for (let i = 0; i < 8; i++) leave();
  assertEquals(await fill(), 0, "it pauses");
  virtual.tick(2_000);
  await turn();
  assertEquals(await fill(), 1);
  pace.took(10);
  assertEquals(pace.patience, 5_000);
  pace.close();
});
