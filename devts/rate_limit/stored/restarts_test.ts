/** Rate limits without a storage on servers that are their voters, so each restart loses a vote. */
import { assert, assertEquals, fail } from "@std/assert";
import { Node } from "@devts/node";
import { simulatedParts } from "@devts/node/testing";
import {
  seededRandom,
  type VirtualMachine,
  VirtualNetwork,
} from "@devts/routing/testing";
import { testSeeds } from "../../../tests/harness/seeds.ts";
import { type RateLimit, rateLimit } from "../mod.ts";

const voters = ["a", "b", "c"];
const LIMIT = 20;

/** Three servers in virtual time. */
class Servers {
  readonly network: VirtualNetwork;
  readonly #limits = new Map<string, RateLimit>();

  constructor(seed: number) {
    this.network = new VirtualNetwork({ seed, latency: 2, jitter: 5 });
    const start = async (machine: VirtualMachine): Promise<void> => {
      const node = new Node(simulatedParts(machine));
      await node.listen(`virtual://${machine.id}`);
      await node.join(...voters.map((id) => `virtual://${id}`));
      const limit = rateLimit({ limit: LIMIT, window: 3_600_000, voters });
      this.#limits.set(machine.id, node.use("limits", limit));
    };
    for (const id of voters) this.network.machine(id, { start });
  }

  /** Kills a server, and starts it again after a time in ms. */
  restart(place: number, after: number): void {
    const machine = this.network.machines[place] ?? fail();
    if (!this.#limits.delete(machine.id)) return;
    machine.crash();
    this.network.clock.after(after, () => machine.restart());
  }

  /** Waits until all servers are ready, for up to 30 s. */
  async ready(text: string): Promise<void> {
    const { clock } = this.network;
    await clock.passUntil(() => this.#limits.size === voters.length);
    const end = clock.now() + 30_000;
    let isReady = false;
    Promise.all([...this.#limits.values()].map(({ ready }) => ready))
      .then(() => isReady = true, () => {});
    await clock.passUntil(() => isReady || clock.now() > end);
    assert(isReady, `the servers are not ready: ${text}`);
  }

  /** Lets each server take the whole limit of a user. Resolves to the number of allowed calls. */
  async takeAll(user: string): Promise<number> {
    const calls = [...this.#limits.values()].flatMap((limit) =>
      Array.from({ length: LIMIT }, () => limit.take(user))
    );
    const results = await this.network.clock.settle(Promise.all(calls));
    return results.filter(({ isAllowed }) => isAllowed).length;
  }
}

Deno.test("rateLimit() continues with the counts of the last server after two have lost their memory", async () => {
  const servers = new Servers(1);
  await servers.ready("at first");
  assertEquals(await servers.takeAll("ada"), LIMIT);
  servers.restart(0, 1_000);
  servers.restart(1, 20_000);
  await servers.ready("after the loss");
  assertEquals(await servers.takeAll("ada"), 0);
  // Each has a vote again, so the last one may fail, too.
  servers.restart(2, 60_000);
  assertEquals(await servers.takeAll("bob"), LIMIT);
});

testSeeds(
  "rateLimit() continues once all servers run, however soon they were restarted one after the other",
  6,
  async (seed) => {
    const random = seededRandom(seed);
    const time = (): number => 5_000 * random() ** 3;
    const servers = new Servers(seed);
    await servers.ready(`at first, FROM=${seed}`);
    for (let i = 0; i < 2 + 6 * random(); i++) {
      servers.restart(Math.floor(voters.length * random()), time());
      await servers.network.clock.pass(time());
    }
    await servers.ready(`FROM=${seed}`);
    const allowed = await servers.takeAll("ada");
    assert(allowed > 0 && allowed <= LIMIT, `${allowed} calls: FROM=${seed}`);
  },
);
