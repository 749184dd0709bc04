import { assertEquals } from "@std/assert";
import { VirtualClock } from "@devts/routing/testing";
import { wrapTransport } from "@devts/transport";
import { memory } from "@devts/transport/memory";
import { pass, passFor } from "../tests/_support.ts";
import { virtualWorld } from "../tests/_world.ts";
import { OwnGrant } from "./own_grant.ts";

const DAY = 86_400_000;

Deno.test("OwnGrant warns at the start and daily in the last third of the validity", () => {
  const clock = new VirtualClock();
  const warned: string[] = [];
  const grant = new OwnGrant({
    validity: { from: 0, until: 30 * DAY },
    clock,
    wallClock: () => clock.now(),
    warn: (line) => warned.push(`${clock.now() / DAY}: ${line.split(";")[0]}`),
  });
  grant.watch();
  clock.tick(19.5 * DAY);
  assertEquals(warned, []);
  clock.tick(DAY);
  assertEquals(warned, [
    "20: the grant of this node expires on 1970-01-31",
  ]);
  clock.tick(10 * DAY);
  assertEquals(warned.length, 11);
  assertEquals(
    warned.at(-1),
    "30: the grant of this node expired on 1970-01-31",
  );
  grant.close();
  clock.tick(DAY);
  assertEquals(warned.length, 11);
});

Deno.test("OwnGrant warns before a grant of any length ends, at most 30 days before", () => {
  const now = 20_000 * DAY;
  /** Returns how many days before the end the first warning comes, and the number of warnings. */
  const warningsOf = (from: number, until: number, time = until - now - 1) => {
    const clock = new VirtualClock();
    const times: number[] = [];
    const grant = new OwnGrant({
      validity: { from, until },
      clock,
      wallClock: () => now + clock.now(),
      warn: () => times.push((until - now - clock.now()) / DAY),
    });
    grant.watch();
    clock.tick(time);
    grant.close();
    return [times[0], times.length];
  };
  assertEquals(warningsOf(now, now + 365 * DAY), [30, 30]);
  assertEquals(warningsOf(0, now + 365 * DAY), [30, 30]);
  assertEquals(warningsOf(now, now + DAY), [0.3, 3]);
  // At most one a minute, also after a grant that was valid for 1 ms
  assertEquals(warningsOf(now - 1, now, 600_000), [0, 11]);
});

Deno.test("a node that is closed while it joins does not watch its grant", async () => {
  await using world = virtualWorld();
  for (const id of ["ada", "bob"]) {
    const { node } = world.add(id);
    await node.listen(`memory://${id}`);
    await passFor(world.clock, node.join("memory://ada"));
  }
  const transport = memory(world.network);
  const { node, log } = world.add("eve", {
    transport: wrapTransport(transport, {
      connect: (address, options) =>
        address === "memory://bob"
          ? new Promise(() => {}) // so that `join` waits for it
          : transport.connect(address, options),
    }),
    security: {
      encrypted: [],
      plaintext: true,
      exact: false,
      keyring: null,
      grant: { from: 0, until: DAY },
    },
  });
  const joined = node.join("memory://ada");
  await pass(world.clock, 100);
  assertEquals(log.of("warn"), []);
  await passFor(world.clock, Promise.all([node.close(), joined]));
  assertEquals(log.of("warn"), []);
});
