/** Rate limits while a majority of the servers is down, in virtual time. */
import { assert, assertEquals, assertRejects, fail } from "@std/assert";
import { Node } from "@devts/node";
import { memoryRegisters } from "@devts/node/coordination";
import { TimeoutError } from "@devts/node/objects";
import { simulatedParts } from "@devts/node/testing";
import { type VirtualMachine, VirtualNetwork } from "@devts/routing/testing";
import { type RateLimit, rateLimit, type RateLimitOptions } from "../mod.ts";

const SERVERS = ["a", "b", "c"];

/** Three servers, of which two fail. */
class Servers {
  readonly network = new VirtualNetwork({ seed: 1, latency: 2 });
  readonly limits = new Map<string, RateLimit>();

  static async start(options: Partial<RateLimitOptions>): Promise<Servers> {
    const servers = new Servers();
    const registers = memoryRegisters();
    const rule = { limit: 5, window: 60_000 };
    const start = async (machine: VirtualMachine): Promise<void> => {
      const node = new Node(simulatedParts(machine));
      await node.listen(`virtual://${machine.id}`);
      await node.join(...SERVERS.map((id) => `virtual://${id}`));
      const limit = rateLimit({ ...rule, registers, copies: 3, ...options });
      servers.limits.set(machine.id, node.use("limits", limit));
    };
    for (const id of SERVERS) servers.network.machine(id, { start });
    await servers.ready();
    return servers;
  }

  async ready(): Promise<void> {
    const { clock } = this.network;
    await clock.passUntil(() => this.limits.size === SERVERS.length);
    for (const { ready } of this.limits.values()) await clock.settle(ready);
  }

  /** Kills all servers but the first one. */
  kill(): void {
    for (const machine of this.network.machines.slice(1)) {
      machine.crash();
      this.limits.delete(machine.id);
    }
  }

  /** Calls `take` of the first server. Resolves to its result, and the time that it took. */
  async take(): Promise<
    { readonly isAllowed: boolean; readonly time: number }
  > {
    const { clock } = this.network;
    const begin = clock.now();
    const limit = this.limits.get("a");
    assert(limit);
    const { isAllowed } = await clock.settle(limit.take("ada"));
    return { isAllowed, time: clock.now() - begin };
  }
}

Deno.test("rateLimit() rejects soon while two of three servers are down, and recovers after their restart", async () => {
  const servers = await Servers.start({});
  const { clock, machines } = servers.network;
  assertEquals((await servers.take()).isAllowed, true);
  servers.kill();
  const begin = clock.now();
  await assertRejects(() => servers.take(), TimeoutError);
  assert(clock.now() - begin < 3_500);
  const next = clock.now();
  await assertRejects(() => servers.take(), TimeoutError);
  const limit = servers.limits.get("a");
  assert(limit);
  await assertRejects(() => clock.settle(limit.giveBack("ada")), TimeoutError);
  await assertRejects(() => clock.settle(limit.reset("ada")), TimeoutError);
  assert(clock.now() - next < 500);
  for (const machine of machines.slice(1)) machine.restart();
  await servers.ready();
  await clock.pass(3_000);
  assertEquals((await servers.take()).isAllowed, true);
});

Deno.test("rateLimit() only logs a failed call that the application does not await", async () => {
  const servers = await Servers.start({});
  servers.kill();
  const limit = servers.limits.get("a");
  // The test fails if one of the promises ends the process.
  limit?.giveBack("ada");
  limit?.reset("ada");
  await assertRejects(() => servers.take(), TimeoutError);
  await servers.network.clock.pass(1_000);
});

Deno.test("rateLimit() lets a server decide alone with an aloneLimit", async () => {
  const servers = await Servers.start({ aloneLimit: 2 });
  servers.kill();
  await servers.take();
  const second = await servers.take();
  assert(second.isAllowed && second.time < 300);
  assertEquals((await servers.take()).isAllowed, false);
  const { clock } = servers.network;
  await clock.settle(servers.limits.get("a")?.giveBack("ada") ?? fail());
  assertEquals((await servers.take()).isAllowed, true);
});

Deno.test("rateLimit() refuses no call during the failover from a single server", async () => {
  const servers = await Servers.start({});
  const { clock, machines } = servers.network;
  const limit = servers.limits.get("a");
  assert(limit);
  const keys = Array.from({ length: 30 }, (_, i) => `user ${i}`);
  const takeAll = () =>
    clock.settle(Promise.all(keys.map((key) => limit.take(key))));
  await takeAll();
  const [, failing, slow] = machines;
  assert(failing && slow);
  failing.crash();
  // As on a busy machine: the server that has to agree hangs for a while.
  slow.stall(3_500);
  const begin = clock.now();
  const results = await takeAll();
  assert(clock.now() - begin > 3_000);
  assertEquals(results.every(({ isAllowed }) => isAllowed), true);
});
