import {
  assert,
  assertEquals,
  assertNotEquals,
  assertRejects,
} from "@std/assert";
import { AsyncLocalStorage } from "node:async_hooks";
import nodeCrypto from "node:crypto";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import process from "node:process";
import timers from "node:timers/promises";
import { newOrigin } from "@devts/node/objects/internal";
import { failureOf, type Options, simulate } from "./_support.ts";

/** Returns all that a simulation replaces. */
function globals(): unknown[] {
  return [
    ...[globalThis, Math, performance, crypto, crypto.subtle, AbortSignal]
      .flatMap((object) =>
        Object.values(Object.getOwnPropertyDescriptors(object))
      )
      .map(({ value }) => value),
    ...[fetch, setImmediate, Temporal.Now.instant, timers.setTimeout],
    ...[nodeCrypto.randomUUID, nodeCrypto.randomBytes],
    ...process.rawListeners("unhandledRejection"),
  ];
}

Deno.test("the globals are restored after a pass, a failure and an error of the simulator", async () => {
  const listener = (): void => {};
  process.once("unhandledRejection", listener);
  try {
    // The runtime defines some globals at their first use.
    await simulate();
    const before = globals();
    await simulate();
    await failureOf({ check: () => assert(false) });
    await assertRejects(() => simulate({ log: () => assert(false) }));
    const after = globals();
    assertEquals(after.length, before.length);
    assertEquals(after.filter((one, at) => !Object.is(one, before[at])), []);
  } finally {
    process.off("unhandledRejection", listener);
  }
});

Deno.test("a seed determines time, randomness and ids", async () => {
  async function valuesOf(seed: number): Promise<unknown> {
    let values: unknown;
    await simulate({
      seed,
      seeds: 1,
      async run(sim) {
        values = await sim.request("draw", async () => [
          [Date.now(), `${Temporal.Now.instant()}`, performance.now()],
          [Math.random(), crypto.randomUUID(), nodeCrypto.randomUUID()],
          [
            crypto.getRandomValues(new Uint32Array(2)),
            nodeCrypto.randomBytes(4),
          ],
          [
            await crypto.subtle.digest("SHA-256", new Uint8Array(1e5)),
            Date.now(),
          ],
          newOrigin(),
        ]);
      },
    });
    return values;
  }
  const first = await valuesOf(1);
  const real = newOrigin();
  assertEquals(await valuesOf(1), first);
  assertNotEquals(await valuesOf(2), first);
  // Production must not go on with the digits of a seed.
  await valuesOf(1);
  assertNotEquals(newOrigin(), real);
});

Deno.test("timers follow simulated time, and keep their async context", async () => {
  const context = new AsyncLocalStorage<string>();
  await simulate({
    async run(sim) {
      const start = performance.now();
      const fired: string[] = [];
      const note = (what: unknown): unknown =>
        fired.push(`${what} ${Math.round(performance.now() - start)}`);
      context.run(
        "timeout",
        () => setTimeout(() => note(context.getStore()), 30),
      );
      clearTimeout(setTimeout(note, 10, "cancelled"));
      const interval = setInterval(note, 40, "interval");
      setImmediate(note, "immediate");
      const signal = AbortSignal.timeout(50);
      timers.setTimeout(60_000, null, { signal }).catch(({ name }) =>
        note(name)
      );
      timers.setTimeout(60, "sleep").then(note);
      await sim.sleep(100);
      clearInterval(interval);
      await sim.sleep(100);
      assertEquals(fired, [
        ...["immediate 0", "timeout 30", "interval 40", "AbortError 50"],
        ...["sleep 60", "interval 80"],
      ]);
    },
  });
});

/** Returns the places that can wait for something real, by their names in an error. */
function waitsFor(
  wait: () => Promise<undefined>,
): [string, Options<undefined>][] {
  return [
    ["setup()", { setup: async (node) => ({ node, env: await wait() }) }],
    ["run()", { run: wait }],
    ["check()", { check: wait }],
    ['"load l1"', { run: (sim) => sim.request("load l1", wait) }],
  ];
}

Deno.test("a simulation that goes on after a real event does not pass, and names the code", async () => {
  const real = setImmediate;
  const waits = waitsFor(() =>
    new Promise((resolve) => real(() => resolve(undefined)))
  );
  const run = () => fetch("http://127.0.0.1:1").catch(() => {});
  for (const [who, options] of [...waits, ["fetch()", { run }] as const]) {
    const text = `${who} has waited for real I/O`;
    const { message } = await assertRejects(
      () => simulate(options),
      Error,
      text,
    );
    assert(message.includes("promisify(setTimeout), stays real"), message);
  }
});

Deno.test("nor does one that waits for a socket, even if its time runs out first", async () => {
  await using server = createServer((socket) => socket.end());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const address = server.address();
  assert(typeof address === "object" && address);
  const reads: Promise<unknown>[] = [];
  const waits = waitsFor(() => {
    const closed = once(connect(address.port, "127.0.0.1").resume(), "close");
    reads.push(closed);
    return closed.then(() => undefined);
  });
  for (const [who, options] of waits) {
    const { message } = await assertRejects(() => simulate(options), Error);
    assert(message.includes(who) && message.includes("real I/O"), message);
    await Promise.all(reads);
  }
});

Deno.test("many computations at one time are no endless loop", async () => {
  await simulate({
    seeds: 1,
    async run() {
      const bytes = new Uint8Array(1);
      for (let n = 0; n < 1_000; n++) {
        await crypto.subtle.digest("SHA-1", bytes);
      }
    },
  });
});
