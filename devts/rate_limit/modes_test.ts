/** What the default limit and a strict one have in common, in virtual time. */
import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { Node } from "@devts/node";
import { memoryRegisters } from "@devts/node/coordination";
import { simulatedParts } from "@devts/node/testing";
import { VirtualNetwork } from "@devts/routing/testing";
import { type RateLimit, rateLimit, type RateLimitOptions } from "./mod.ts";

const DAY = 86_400_000;

/** Adds a test for each mode. */
function test(
  name: string,
  options: RateLimitOptions,
  check: (limit: RateLimit, network: VirtualNetwork) => Promise<void>,
): void {
  for (const mode of ["default", "strict"]) {
    Deno.test(`a ${mode} rate limit ${name}`, async () => {
      const network = new VirtualNetwork({ seed: 1 });
      const node = new Node(simulatedParts(network.machine("a")));
      const strict = mode === "strict" && { registers: memoryRegisters() };
      const limit = node.use("limit", rateLimit({ ...options, ...strict }));
      await network.clock.settle(limit.ready);
      await check(limit, network);
      await network.clock.settle(node.close());
      await assertRejects(() => network.clock.settle(limit.take("ada")));
    });
  }
}

test(
  "has a sliding window",
  { limit: 2, window: 10_000 },
  async (limit, { clock }) => {
    const allowed: number[] = [];
    for (let second = 0; second < 24; second += 2) {
      const isResting = second > 0 && second < 6;
      if (!isResting && (await clock.settle(limit.take("ada"))).isAllowed) {
        allowed.push(second);
      }
      await clock.pass(2_000);
    }
    assertEquals(allowed, [0, 6, 12, 18]);
  },
);

test(
  "takes any name, for up to a year",
  { limit: 1, window: 366 * DAY },
  async (limit, { clock }) => {
    const long = "x".repeat(2_000);
    const names = [
      7,
      "",
      long,
      `${long}y`,
      long.slice(0, 200),
      "\ud800",
      "\ud801",
    ];
    for (const isFirst of [true, false]) {
      for (const name of names) {
        assertEquals((await clock.settle(limit.take(name))).isAllowed, isFirst);
      }
    }
    const { isAllowed, retryAfter } = await clock.settle(limit.take("7"));
    assertEquals([isAllowed, retryAfter], [false, 366 * DAY]);
    await assertRejects(
      () => limit.take(JSON.parse("null")),
      TypeError,
      "null",
    );
  },
);

test(
  "evicts the lowest counts, and refuses new keys rather than free a blocked one",
  {
    limit: 3,
    window: DAY,
    maxKeys: 10,
  },
  async (limit, { clock }) => {
    const take = (key: string, count = 1) =>
      clock.settle(limit.take(key, count));
    await take("blocked", 3);
    await take("busy", 2);
    for (let i = 0; i < 30; i++) assert((await take(`address ${i}`)).isAllowed);
    assertEquals(limit.counters.evicted, 22);
    assertEquals((await take("blocked")).isAllowed, false);
    assertEquals((await take("busy")).remaining, 0);
    assertEquals((await take("address 29")).remaining, 1);
    assertEquals((await take("address 0")).remaining, 2);

    for (let i = 0; i < 8; i++) assert((await take(`flood ${i}`, 3)).isAllowed);
    assertEquals((await take("new")).isAllowed, false);
    assertEquals((await take("blocked")).isAllowed, false);
    assertEquals([limit.counters.refusedKeys], [1]);
    await clock.settle(limit.reset("busy"));
    await clock.pass(1_000);
    assert((await take("new")).isAllowed);
  },
);

test(
  "stays idle after the clock is set forward",
  { limit: 1, window: 20_000 },
  async (limit, { clock, machines }) => {
    machines[0]?.setClock({ offset: 30_000 });
    await clock.settle(limit.take("ada"));
    // With an alarm that is always due, virtual time would stand still.
    await clock.pass(10_000);
    assert(!(await clock.settle(limit.take("ada"))).isAllowed);
    await clock.pass(12_000);
    assert((await clock.settle(limit.take("ada"))).isAllowed);
  },
);

Deno.test("rateLimit() refuses options that would have no effect", () => {
  const rule = { limit: 5, window: 60_000 };
  assertThrows(
    () => rateLimit({ ...rule, aloneLimit: 1 }),
    TypeError,
    "aloneLimit",
  );
  assertThrows(() => rateLimit({ ...rule, maxKeys: 0 }), RangeError, "maxKeys");
  assertThrows(
    () => rateLimit({ limit: 5, window: 400 * DAY }),
    RangeError,
    "366 days",
  );
});
